package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/internal/sleep"
)

// growthCmd starts three nodes and measures how the speed of appends changes while one quantity grows, such as the number of
// runs. A "step" here is one value of that quantity, and the "curve" is the measurements at all steps.
type growthCmd struct {
	Of       string        `arg:"" enum:"runs,length,size,readers,leases" help:"What grows: runs, length (events in the run), size (bytes of an event), readers (of another run, which gets ten events per second) or leases (which are renewed)."`
	Steps    []int         `help:"The values to measure at. Default: up to 100000 runs, 1000000 events, 16 MiB, 10000 readers and 10000 leases." placeholder:"N"`
	Writers  int           `help:"How many writers. Large events have fewer." default:"16"`
	Duration time.Duration `help:"How long each measurement takes." default:"5s"`
	Data     string        `help:"Where the nodes keep their data. Default: a temporary directory, removed at the end." placeholder:"DIR"`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text: a Markdown table; or json with one measurement per line."`
}

// growthSteps are the values at which each curve is measured by default.
var growthSteps = map[string][]int{
	"runs":    {1, 100, 10_000, 100_000},
	"length":  {100, 10_000, 100_000, 1_000_000},
	"size":    {64, 1 << 10, 16 << 10, 256 << 10, 4 << 20, 16 << 20},
	"readers": {0, 100, 1000, 5000, 10_000},
	"leases":  {0, 100, 1000, 10_000},
}

// Validate rejects values with which nothing would be measured.
func (c *growthCmd) Validate() error {
	for i, n := range c.Steps {
		if n < 0 || i > 0 && n <= c.Steps[i-1] {
			return errors.New("--steps must grow")
		}
		if n == 0 && c.Of == "runs" {
			return notPositiveError("steps")
		}
		if err := checkSize("steps", n); err != nil && c.Of == "size" {
			return err
		}
	}
	return requirePositive("writers", c.Writers, "duration", int(c.Duration))
}

// growthPoint is the JSON of one measurement.
type growthPoint struct {
	Of string `json:"of"`
	At int    `json:"at"`
	load.Result
}

// Run measures one curve.
func (c *growthCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cluster, err := startCluster(ctx, t, c.Data)
	if err != nil {
		return err
	}
	defer cluster.Stop()
	nodes := cluster.Nodes
	conn := cli.Connection{Server: []string{nodes[0].URL()}}
	cl, nodeRoles, err := connect(ctx, &conn)
	if err != nil {
		return err
	}
	g := &growth{of: c.Of, writers: c.Writers, prefix: benchPrefix(), client: cl, leader: nodeRoles.leader}
	defer g.close()
	steps := c.Steps
	if len(steps) == 0 {
		steps = growthSteps[c.Of]
	}
	points, err := c.curve(ctx, t, g, steps)
	if c.Output == "text" && len(points) > 0 { // also after an interruption
		_, printErr := t.Out.Write(growthTable(points))
		err = errors.Join(err, printErr)
	}
	return errors.Join(err, cluster.Stop())
}

// curve measures at each step. After an error it returns the points so far.
func (c *growthCmd) curve(ctx context.Context, t *cli.Terminal, g *growth, steps []int) (points []growthPoint, err error) {
	for _, n := range steps {
		fmt.Fprintf(t.Err, "%s: %d\n", c.Of, n)
		p, err := g.measure(ctx, n, c.Duration)
		if err == nil {
			err = context.Cause(ctx)
		}
		if err != nil {
			return points, fmt.Errorf("%s %d: %w", c.Of, n, err)
		}
		if p.FirstErr != "" {
			fmt.Fprintf(t.Err, "first error: %s\n", cli.OneLine(p.FirstErr))
		}
		if points = append(points, p); c.Output == "json" {
			if err := cli.PrintJSONLine(t.Out, p); err != nil {
				return points, err
			}
		}
	}
	return points, nil
}

// growthTable returns the points as a Markdown table with a bar for each speed.
func growthTable(points []growthPoint) []byte {
	const width = 30
	fastest := slices.MaxFunc(points, func(a, b growthPoint) int { return cmp.Compare(a.PerSecond, b.PerSecond) }).PerSecond
	b := fmt.Appendf(nil, "| %s | writers | appends/s | p50 | p99 | |\n|---|---|---|---|---|---|\n", points[0].Of)
	for _, p := range points {
		bar := strings.Repeat("█", int(width*p.PerSecond/max(fastest, 1)+0.5))
		b = fmt.Appendf(b, "| %s | %d | %s | %s | %s | %s |\n", grouped(p.At), p.Writers, perSecond(p.PerSecond), inMilliseconds(p.P50), inMilliseconds(p.P99), bar)
	}
	return b
}

// grouped writes a number with commas between thousands.
func grouped(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}

// perSecond formats a rate. A low rate gets a decimal, because an append of a large event can take longer than a second.
func perSecond(n float64) string {
	if n < 10 {
		return fmt.Sprintf("%.1f", n)
	}
	return grouped(int(n + 0.5))
}

func inMilliseconds(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}

// growth is the state of one curve. What was created for a step stays for the next one.
type growth struct {
	of      string
	writers int
	prefix  string
	client  *client.Client
	leader  string

	made      int // runs, events or leases so far
	followers *load.Followers
	stops     []func() // end the load of earlier steps
}

func (g *growth) close() {
	for _, stop := range g.stops {
		stop()
	}
	g.stops = nil
	if g.followers != nil {
		g.followers.Close()
		g.followers = nil
	}
}

// eventBytes is the size of an event where the size is not what grows.
const eventBytes = 256

// inFlightBytes limits the size of all events that are being appended at the same time.
const inFlightBytes = 16 << 20

// measure lets the quantity grow to n, and then measures appends for the duration d.
func (g *growth) measure(ctx context.Context, n int, d time.Duration) (growthPoint, error) {
	writers, size := g.writers, eventBytes
	// targetRun returns the run to which a writer appends next, after it has sent that many appends. By default, each writer has
	// its own run.
	targetRun := func(writer, _ int) string { return fmt.Sprintf("%s-writer-%d", g.prefix, writer) }
	var err error
	switch g.of {
	case "runs":
		err = g.create(ctx, n, func(i int) []byte { return g.startRequest(g.runID(i)) })
		// The writers go round all n runs.
		targetRun = func(writer, sent int) string { return g.runID((writer + sent*writers) % n) }
	case "length":
		err = g.lengthen(ctx, n)
		targetRun = func(int, int) string { return g.prefix + "-long" }
	case "size":
		size, writers = n, max(1, min(writers, inFlightBytes/n))
	case "readers":
		err = g.follow(ctx, n)
	case "leases":
		err = g.lease(ctx, n)
	}
	if err != nil {
		return growthPoint{}, err
	}
	body := benchDelta(size)
	ops := make([]load.Op, writers)
	for i := range ops {
		conn, err := load.Dial(g.leader)
		if err != nil {
			return growthPoint{}, err
		}
		defer conn.Close()
		// In these two curves, the target runs were created above.
		if g.of != "runs" && g.of != "length" {
			if err := beginRun(ctx, g.client, targetRun(i, 0)); err != nil {
				return growthPoint{}, err
			}
		}
		sent := 0
		ops[i] = func() error {
			request := load.Request("POST", g.leader, eventsPath(targetRun(i, sent)), jsonHeader, body)
			sent++
			// Each append gets a new text, because a repeated one would compress to almost nothing.
			return conn.Do(randomizeDeltas(request))
		}
	}
	return growthPoint{g.of, n, load.Run(ctx, ops, d)}, nil
}

// runID returns the id of the run with the number i.
func (g *growth) runID(i int) string { return fmt.Sprintf("%s-%d", g.prefix, i) }

// startRequest returns the request that creates a run.
func (g *growth) startRequest(run string) []byte {
	return load.Request("POST", g.leader, eventsPath(run), jsonHeader, benchStart(run))
}

// create sends request(i) for each i from g.made up to n. Many connections share the work.
func (g *growth) create(ctx context.Context, n int, request func(i int) []byte) error {
	const connections = 128
	errs := make([]error, connections)
	var wait sync.WaitGroup
	for first := range connections {
		wait.Go(func() {
			conn, err := load.Dial(g.leader)
			if err != nil {
				errs[first] = err
				return
			}
			defer conn.Close()
			for i := g.made + first; i < n && errs[first] == nil; i += connections {
				if errs[first] = conn.Do(request(i)); errs[first] == nil {
					errs[first] = context.Cause(ctx)
				}
			}
		})
	}
	wait.Wait()
	g.made = n
	return errors.Join(errs...)
}

// lengthen appends to the long run until it has n events.
func (g *growth) lengthen(ctx context.Context, n int) error {
	run := g.prefix + "-long"
	conn, err := load.Dial(g.leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	if g.made == 0 {
		if err := conn.Do(g.startRequest(run)); err != nil {
			return err
		}
	}
	const eventsPerAppend = 1000
	for g.made < n && ctx.Err() == nil {
		add := min(eventsPerAppend, n-g.made)
		if err := conn.Do(load.Request("POST", g.leader, eventsPath(run), jsonHeader, benchBatch(benchDelta(64), add))); err != nil {
			return err
		}
		g.made += add
	}
	return context.Cause(ctx)
}

// readEvery is the time between two events of the run with readers.
const readEvery = 100 * time.Millisecond

// follow replaces the readers of earlier steps by n readers of a new run, which gets an event now and then.
func (g *growth) follow(ctx context.Context, n int) error {
	g.close()
	run := fmt.Sprintf("%s-read-by-%d", g.prefix, n)
	if err := beginRun(ctx, g.client, run); err != nil {
		return err
	}
	var err error
	if g.followers, err = load.Follow(ctx, g.leader, eventsPath(run), n); err != nil {
		return err
	}
	// The run begins with two events. Wait until each reader has got both.
	if err := awaitReaders(ctx, g.followers, 2*n); err != nil {
		return err
	}
	return g.repeat(ctx, readEvery, load.Request("POST", g.leader, eventsPath(run), jsonHeader, benchDelta(eventBytes)))
}

// Each host holds some of the leases, and renews all of them with one request.
const (
	leasesOfHost = 100
	leaseMs      = 30_000
)

// lease creates runs with leases, until there are n, and renews them until the curve is complete.
func (g *growth) lease(ctx context.Context, n int) error {
	before := g.made
	holder := func(i int) string { return fmt.Sprintf("%s-host-%d", g.prefix, i/leasesOfHost) }
	err := g.create(ctx, n, func(i int) []byte {
		body := fmt.Appendf(nil, `{"runId":%q,"holder":%q,"leaseMs":%d}`, g.runID(i), holder(i), leaseMs)
		return load.Request("POST", g.leader, "/v1/runs", jsonHeader, body)
	})
	for i := before; i < n && err == nil; i += leasesOfHost {
		body := fmt.Appendf(nil, `{"holder":%q,"leaseMs":%d,"runs":[`, holder(i), leaseMs)
		for j := i; j < min(n, i+leasesOfHost); j++ {
			body = fmt.Appendf(body, `{"runId":%q,"epoch":1},`, g.runID(j))
		}
		body = append(body[:len(body)-1], "]}"...) // without the last comma
		err = g.repeat(ctx, leaseMs/3*time.Millisecond, load.Request("PUT", g.leader, "/v1/leases", jsonHeader, body))
	}
	return err
}

// repeat sends a request again and again until the step or the curve ends.
func (g *growth) repeat(ctx context.Context, every time.Duration, request []byte) error {
	conn, err := load.Dial(g.leader)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		defer conn.Close()
		for ctx.Err() == nil {
			if conn.Do(request) != nil { // a failure does not end this background load
				sleep.For(ctx, time.Millisecond)
			}
			sleep.For(ctx, every)
		}
	})
	g.stops = append(g.stops, func() { cancel(); done.Wait() })
	return nil
}
