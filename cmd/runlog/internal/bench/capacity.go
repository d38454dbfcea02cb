package bench

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/internal/sleep"
)

// capacityCmd starts three nodes and measures what open runs, appends and readers cost. An operator can plan the size
// of machines with it.
type capacityCmd struct {
	Runs    int           `help:"Open runs." default:"5000"`
	Events  int           `help:"Events in each open run." default:"25"`
	Size    int           `help:"Bytes of an event's JSON." default:"256"`
	Rate    int           `help:"Appends per second, with one event each." default:"1000"`
	Readers int           `help:"Readers of one run on one follower. The run gets 10 events per second." default:"1000"`
	For     time.Duration `help:"How long the appends and the readers are measured." default:"10s"`
	Output  string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Validate rejects values with which nothing would be measured.
func (c *capacityCmd) Validate() error {
	if c.Events < minRunEvents {
		return fmt.Errorf("--events must be at least %d", minRunEvents)
	}
	return cmp.Or(requirePositive("runs", c.Runs, "rate", c.Rate, "readers", c.Readers, "for", int(c.For)), checkSize("size", c.Size))
}

// capacityPoint is what one load costs a node. The CPU is in cores.
type capacityPoint struct {
	Load        string  `json:"load"`
	Memory      int64   `json:"memoryBytes"`
	Disk        int64   `json:"diskBytes"`
	LeaderCPU   float64 `json:"leaderCores"`
	FollowerCPU float64 `json:"followerCores"`
}

// Run measures one load after the other and prints the difference that each makes.
func (c *capacityCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cluster, err := startCluster(ctx, t, "")
	if err != nil {
		return err
	}
	defer cluster.Stop()
	nodes := cluster.Nodes
	cl, err := client.New(client.Config{Servers: []string{nodes[0].URL()}, RetryFor: setupTimeout})
	if err != nil {
		return err
	}
	r, err := findRoles(ctx, cl)
	if err != nil {
		return err
	}
	m, err := newMeter(nodes, r)
	if err != nil {
		return err
	}
	points := []capacityPoint{m.during("an empty cluster", func() { sleep.For(ctx, c.For/2) })}
	for _, step := range []struct {
		load string
		run  func(context.Context, *client.Client, roles) error
	}{
		{fmt.Sprintf("%d open runs of %d events", c.Runs, c.Events), c.openRuns},
		{fmt.Sprintf("%d appends/s", c.Rate), c.appends},
		{fmt.Sprintf("%d readers of one run, 10 events/s", c.Readers), c.readers},
	} {
		points = append(points, m.during(step.load, func() { err = step.run(ctx, cl, r) }))
		if err != nil {
			return err
		}
	}
	if c.Output == "json" {
		for _, p := range points {
			if err := cli.PrintJSONLine(t.Out, p); err != nil {
				return err
			}
		}
		return cluster.Stop()
	}
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "LOAD\tMEMORY\tDISK\tLEADER\tFOLLOWER")
	for _, p := range points {
		fmt.Fprintf(tw, "%s\t%.1f MiB\t%.1f MiB\t%.2f cores\t%.2f cores\n", p.Load, float64(p.Memory)/(1<<20), float64(p.Disk)/(1<<20), p.LeaderCPU, p.FollowerCPU)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	return cluster.Stop()
}

// flushTime is the time in which the nodes write what is in memory.
const flushTime = 3 * time.Second

// openRuns creates the runs, and waits until the nodes have written them.
func (c *capacityCmd) openRuns(ctx context.Context, cl *client.Client, r roles) error {
	conn, err := load.Dial(r.leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	prefix, text := benchPrefix(), filler(1<<20+c.Size)
	for i := range c.Runs {
		run := fmt.Sprintf("%s-%d", prefix, i)
		body := fmt.Appendf(nil, `[{"type":"RUN_STARTED","threadId":%q,"runId":%q},{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"}`, run, run)
		for k := range c.Events - 2 {
			// Nodes compress runs, so the events must not repeat each other. A large prime scatters them over the MiB of text.
			at := (i*c.Events + k) * 1_000_003 % (1 << 20)
			// benchDelta(1) is an event with one character. So the delta fills the event up to about c.Size bytes.
			body = fmt.Appendf(body, `,{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"%s"}`, text[at:at+max(c.Size-len(benchDelta(1))+1, 1)])
		}
		if err := conn.Do(load.Request("POST", r.leader, eventsPath(run), jsonHeader, append(body, ']'))); err != nil {
			return err
		}
	}
	sleep.For(ctx, flushTime)
	return context.Cause(ctx)
}

// appends sends events at a steady rate through 16 connections.
func (c *capacityCmd) appends(ctx context.Context, cl *client.Client, r roles) error {
	return c.steady(ctx, cl, r.leader, 16, c.Rate, benchPrefix())
}

// steady appends single events for c.For. Each writer has its own run and connection, and together they send rate events a
// second.
func (c *capacityCmd) steady(ctx context.Context, cl *client.Client, addr string, writers, rate int, prefix string) error {
	ops, every := make([]load.Op, writers), time.Duration(writers)*time.Second/time.Duration(rate)
	for i := range ops {
		run := fmt.Sprintf("%s-%d", prefix, i)
		if err := beginRun(ctx, cl, run); err != nil {
			return err
		}
		conn, err := load.Dial(addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		request, next := load.Request("POST", addr, eventsPath(run), jsonHeader, benchDelta(c.Size)), time.Now()
		ops[i] = func() error {
			sleep.For(ctx, time.Until(next))
			next = next.Add(every)
			// Each request gets a new text, because a repeated event would be compressed to almost nothing.
			return conn.Do(randomizeDeltas(request))
		}
	}
	result := load.Run(ctx, ops, c.For)
	if result.Errors > 0 || result.PerSecond < 0.95*float64(rate) {
		return fmt.Errorf("this machine carries only %.0f of %d appends/s: %s", result.PerSecond, rate, result.FirstErr)
	}
	return context.Cause(ctx)
}

// readers follows one run on a follower, which gets ten events in a second.
func (c *capacityCmd) readers(ctx context.Context, cl *client.Client, r roles) error {
	prefix := benchPrefix()
	// The call of steady below has one writer, which appends to this run.
	if err := beginRun(ctx, cl, prefix+"-0"); err != nil {
		return err
	}
	f, err := load.Follow(ctx, r.followers[0], eventsPath(prefix+"-0"), c.Readers)
	if err != nil {
		return err
	}
	defer f.Close()
	return c.steady(ctx, cl, r.leader, 1, 10, prefix)
}

// meter reads what the nodes use. The follower is the one with the readers.
type meter struct {
	leader, follower int    // process ids
	data             string // the follower's state directory
}

func newMeter(nodes []supervise.Node, r roles) (*meter, error) {
	m := &meter{}
	for _, n := range nodes {
		b, err := os.ReadFile(n.PIDPath())
		if err != nil {
			return nil, err
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
		if err != nil {
			return nil, err
		}
		switch n.HTTP {
		case r.leader:
			m.leader = pid
		case r.followers[0]:
			m.follower, m.data = pid, filepath.Join(n.Dir, "state")
		}
	}
	return m, nil
}

// during measures a load. The memory and the disk are the growth of the follower.
func (m *meter) during(name string, run func()) capacityPoint {
	memory, disk, began := load.AnonymousBytes(m.follower), load.DiskBytes(m.data), time.Now()
	leader, follower := load.CPU(m.leader), load.CPU(m.follower)
	run()
	took := time.Since(began)
	return capacityPoint{
		Load: name, Memory: load.AnonymousBytes(m.follower) - memory, Disk: load.DiskBytes(m.data) - disk,
		LeaderCPU: (load.CPU(m.leader) - leader).Seconds() / took.Seconds(), FollowerCPU: (load.CPU(m.follower) - follower).Seconds() / took.Seconds(),
	}
}
