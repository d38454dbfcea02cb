package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
)

// sustainedCmd starts three nodes and writes to them for minutes. The cost of background work in a store,
// such as compaction, does not show within seconds.
type sustainedCmd struct {
	For     time.Duration `help:"How long the load lasts." default:"1m"`
	Writers int           `help:"How many writers. Each sends its next run when the previous one is acknowledged." default:"12"`
	Events  int           `help:"Events in a run." default:"25"`
	Single  bool          `help:"Send each event in its own request, as a streaming agent does. Otherwise one request sends the whole run."`
	Size    int           `help:"Bytes of an event's JSON." default:"256"`
	Data    string        `help:"Where the nodes keep their data. Default: a temporary directory, removed at the end." placeholder:"DIR"`
	Seconds bool          `help:"Also print the number of runs in each second."`
	Output  string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// minRunEvents is the smallest run: the start and the end of a run and of a message, and one delta.
const minRunEvents = 5

// Validate rejects values that are too small.
func (c *sustainedCmd) Validate() error {
	if c.For < time.Second {
		return errors.New("--for must be at least 1s")
	}
	if c.Events < minRunEvents {
		return fmt.Errorf("--events must be at least %d", minRunEvents)
	}
	return cmp.Or(requirePositive("writers", c.Writers), checkSize("size", c.Size))
}

// sustainedPoint is the JSON of the measurement.
type sustainedPoint struct {
	Seconds      int              `json:"seconds"`
	Runs         int64            `json:"runs"`
	Median       float64          `json:"medianRunsPerSecond"`
	SlowestTenth float64          `json:"slowestTenthRunsPerSecond"` // the mean of the slowest tenth of all seconds
	Errors       int64            `json:"errors"`
	FirstErr     string           `json:"firstError,omitempty"`
	PeakBytes    map[string]int64 `json:"peakBytes"` // of anonymous memory, by node; 0 if unknown
}

// Run starts a cluster, writes to it and stops it.
func (c *sustainedCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cluster, err := startCluster(ctx, t, c.Data)
	if err != nil {
		return err
	}
	defer cluster.Stop()
	nodes := cluster.Nodes
	p, err := c.measure(ctx, t, nodes)
	if err != nil {
		return err
	}
	if err := c.print(t, nodes, p); err != nil {
		return err
	}
	return cluster.Stop()
}

func (c *sustainedCmd) measure(ctx context.Context, t *cli.Terminal, nodes []supervise.Node) (p sustainedPoint, err error) {
	cl, err := client.New(client.Config{Servers: []string{nodes[0].URL()}, RetryFor: setupTimeout})
	if err != nil {
		return p, err
	}
	nodeRoles, err := findRoles(ctx, cl)
	if err != nil {
		return p, err
	}
	ops := make([]load.Op, c.Writers)
	// The writers cut their deltas out of text. A delta can begin anywhere in its first MiB.
	prefix, text := benchPrefix(), filler(1<<20+c.Size)
	for i := range ops {
		conn, err := load.Dial(nodeRoles.leader)
		if err != nil {
			return p, err
		}
		defer conn.Close()
		ops[i] = c.writer(conn, nodeRoles.leader, fmt.Sprintf("%s-%d", prefix, i), text)
	}
	var watch func(int, int64)
	if c.Seconds {
		watch = func(second int, runs int64) { fmt.Fprintf(t.Err, "%d s: %d runs\n", second, runs) }
	}
	peaks, unwatch := watchMemory(ctx, nodes)
	s := load.Sustain(ctx, ops, c.For, watch)
	unwatch()
	p = sustainedPoint{Seconds: len(s.Requests), Median: s.Median(), SlowestTenth: s.SlowestTenth(), Errors: s.Errors, FirstErr: s.FirstErr,
		PeakBytes: make(map[string]int64)}
	for _, n := range s.Requests {
		p.Runs += n
	}
	for i, n := range nodes {
		p.PeakBytes[n.ID] = peaks[i].Bytes()
	}
	return p, context.Cause(ctx)
}

// writer appends whole runs, one after the other. Each event has a different part of the text, because nodes
// compress runs.
func (c *sustainedCmd) writer(conn *load.Conn, addr, prefix, text string) load.Op {
	runNumber, at := 0, 0
	// benchDelta(1) is an event with a delta of one byte. So deltaBytes is what c.Size leaves for the delta.
	deltaBytes := c.Size - len(benchDelta(1)) + 1
	return func() error {
		run := fmt.Sprintf("%s-%d", prefix, runNumber)
		events := []string{
			fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q,"runId":%q}`, run, run),
			`{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"}`,
		}
		for range c.Events - minRunEvents + 1 {
			at = (at + 1_000_003) % (1 << 20) // a prime number, so that every part of the text is used
			events = append(events, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`+text[at:at+max(deltaBytes, 1)]+`"}`)
		}
		events = append(events, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`, fmt.Sprintf(`{"type":"RUN_FINISHED","threadId":%q,"runId":%q}`, run, run))
		runNumber++ // also after an error, because a part of the run may be stored
		inRequest := len(events)
		if c.Single {
			inRequest = 1
		}
		for part := range slices.Chunk(events, inRequest) {
			body := []byte("[" + strings.Join(part, ",") + "]")
			if err := conn.Do(load.Request("POST", addr, eventsPath(run), jsonHeader, body)); err != nil {
				return err
			}
		}
		return nil
	}
}

// watchMemory records the peak memory of each node until stop is called.
func watchMemory(ctx context.Context, nodes []supervise.Node) (peaks []load.Peak, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	peaks = make([]load.Peak, len(nodes))
	var wait sync.WaitGroup
	for i, n := range nodes {
		b, err := os.ReadFile(n.PIDPath())
		if err != nil {
			continue // the result has it as unknown
		}
		if pid, err := strconv.Atoi(strings.TrimSpace(string(b))); err == nil {
			wait.Go(func() { peaks[i].Watch(ctx, pid) })
		}
	}
	return peaks, func() { cancel(); wait.Wait() }
}

func (c *sustainedCmd) print(t *cli.Terminal, nodes []supervise.Node, p sustainedPoint) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	fmt.Fprintln(t.Out, c.summary(p))
	for _, n := range nodes {
		fmt.Fprintf(t.Out, "%s  peak memory %d MiB\n", n.ID, p.PeakBytes[n.ID]>>20)
	}
	if p.FirstErr != "" {
		fmt.Fprintf(t.Err, "first error: %s\n", cli.OneLine(p.FirstErr))
	}
	return nil
}

func (c *sustainedCmd) summary(p sustainedPoint) string {
	return fmt.Sprintf("%d runs of %d events in %d s: median %.0f/s, slowest tenth of the seconds %.0f/s (%.0f %%), errors=%d",
		p.Runs, c.Events, p.Seconds, p.Median, p.SlowestTenth, 100*p.SlowestTenth/max(p.Median, 1), p.Errors)
}
