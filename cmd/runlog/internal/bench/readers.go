package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/internal/sleep"
)

// readersCmd measures live readers of one run: the node's processor time for each event that it delivers, and how
// long appends to other runs take meanwhile.
type readersCmd struct {
	cli.Connection
	Readers  []int         `help:"How many readers, one measurement each. Default: ${default}." default:"1,100,2000" placeholder:"N"`
	Rate     int           `help:"Events per second in the run that they read." default:"10"`
	Writers  int           `help:"How many writers append to other runs." default:"4"`
	Duration time.Duration `help:"How long each part of a measurement takes." default:"5s"`
	Size     int           `help:"Bytes of an event's JSON." default:"256"`
	HTTP2    bool          `name:"http2" help:"The readers use HTTP/2, as browsers do with a secure cluster."`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text, or json with one measurement per line."`
}

// Validate rejects values with which nothing would be measured.
func (c *readersCmd) Validate() error {
	for _, n := range c.Readers {
		if n < 1 {
			return notPositiveError("readers")
		}
	}
	if err := cmp.Or(requirePositive("rate", c.Rate, "writers", c.Writers, "duration", int(c.Duration)), checkSize("size", c.Size)); err != nil {
		return err
	}
	if c.Rate > maxReadersRate {
		return fmt.Errorf("--rate must be at most %d", maxReadersRate)
	}
	if c.Duration < time.Second/time.Duration(c.Rate) {
		return errors.New("--duration is too short for one event at this --rate")
	}
	return nil
}

// maxReadersRate is more events per second than one writer can append.
const maxReadersRate = 1_000_000

// readersPoint is the JSON of one measurement. Durations are in nanoseconds.
type readersPoint struct {
	Readers     int           `json:"readers"`
	Deliveries  int64         `json:"deliveries"`
	PerDelivery time.Duration `json:"cpuPerDeliveryNs"` // processor time of the node
	Beside      load.Result   `json:"appendsBeside"`    // to other runs
}

// Run measures once for each number of readers. All of them read from the leader, which has the most other work.
func (c *readersCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, nodes, err := connect(ctx, &c.Connection)
	if err != nil {
		return err
	}
	// Measure the node's processor time without readers. Each measurement subtracts it, which leaves the cost of the deliveries.
	baselineCPU, _, err := c.appendWithReaders(ctx, cl, nodes.leader, 0, nil)
	if err != nil {
		return err
	}
	for _, n := range c.Readers {
		p, err := c.measure(ctx, cl, nodes.leader, n, baselineCPU)
		if err != nil {
			return err
		}
		if c.Output == "json" {
			err = cli.PrintJSONLine(t.Out, p)
		} else {
			_, err = fmt.Fprintf(t.Out, "readers=%-5d  %6.1f µs of the node's CPU per delivery  appends to other runs: %.0f/s p50=%s p99=%s longest=%s errors=%d\n",
				p.Readers, float64(p.PerDelivery)/1e3, p.Beside.PerSecond, p.Beside.P50.Round(time.Microsecond),
				p.Beside.P99.Round(time.Microsecond), p.Beside.Longest.Round(time.Microsecond), p.Beside.Errors)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// measure first measures the cost of deliveries alone, and then the appends to other runs.
func (c *readersCmd) measure(ctx context.Context, cl *client.Client, addr string, readers int, baselineCPU time.Duration) (p readersPoint, err error) {
	p.Readers = readers
	cpu, events, err := c.appendWithReaders(ctx, cl, addr, readers, nil)
	if err != nil {
		return p, err
	}
	p.Deliveries = events
	p.PerDelivery = max(0, cpu-baselineCPU) / time.Duration(max(1, events))
	_, _, err = c.appendWithReaders(ctx, cl, addr, readers, func() error {
		beside := appendCmd{Connection: c.Connection, Batch: 1, Size: c.Size, Duration: c.Duration, Runs: 1}
		p.Beside, err = beside.measure(ctx, cl, c.Writers, []string{addr})
		return err
	})
	return p, err
}

// appendWithReaders appends events to a run that has that many readers. Meanwhile it calls beside, or waits for c.Duration. It
// returns the node's processor time and the number of events that were delivered.
func (c *readersCmd) appendWithReaders(ctx context.Context, cl *client.Client, addr string, readers int, beside func() error) (cpu time.Duration, delivered int64, err error) {
	run := benchPrefix()
	if err := beginRun(ctx, cl, run); err != nil {
		return 0, 0, err
	}
	follow := load.Follow
	if c.HTTP2 {
		follow = load.FollowHTTP2
	}
	f, err := follow(ctx, addr, eventsPath(run), readers)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	const begun = 2 // events of beginRun
	if err := awaitReaders(ctx, f, begun*readers); err != nil {
		return 0, 0, err
	}
	if beside == nil {
		beside = func() error { sleep.For(ctx, c.Duration); return context.Cause(ctx) }
	}
	before, err := nodeCPU(ctx, addr)
	if err != nil {
		return 0, 0, err
	}
	stop, written := c.write(ctx, addr, run)
	err = beside()
	stop()
	w := <-written
	if err = errors.Join(err, w.err); err != nil {
		return 0, 0, err
	}
	if err := awaitReaders(ctx, f, (begun+w.events)*readers); err != nil {
		return 0, 0, err
	}
	after, err := nodeCPU(ctx, addr)
	return after - before, int64(w.events * readers), err
}

// awaitReaders waits until the readers have got that many events in total. Each wait has its own timeout, because a
// measurement between two of them can take any time.
func awaitReaders(ctx context.Context, f *load.Followers, events int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, setupTimeout, errors.New("the readers are too slow"))
	defer cancel()
	return f.Await(ctx, int64(events))
}

// writeResult is the result of [readersCmd.write].
type writeResult struct {
	events int
	err    error
}

// write appends single events to a run, c.Rate in a second, until stop is called.
func (c *readersCmd) write(ctx context.Context, addr, run string) (stop func(), done <-chan writeResult) {
	ctx, stop = context.WithCancel(ctx)
	result := make(chan writeResult, 1)
	go func() {
		conn, err := load.Dial(addr)
		if err != nil {
			result <- writeResult{err: err}
			return
		}
		defer conn.Close()
		request := load.Request("POST", addr, eventsPath(run), jsonHeader, benchDelta(c.Size))
		tick := time.NewTicker(time.Second / time.Duration(c.Rate))
		defer tick.Stop()
		w := writeResult{}
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				result <- w
				return
			}
			if w.err = conn.Do(request); w.err != nil {
				result <- w
				return
			}
			w.events++
		}
	}()
	return stop, result
}

// nodeCPU returns the processor time that a node has used since its start.
func nodeCPU(ctx context.Context, addr string) (time.Duration, error) {
	metrics, err := load.Get(ctx, addr, "/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(metrics)) {
		if value, ok := strings.CutPrefix(line, "process_cpu_seconds_total "); ok {
			seconds, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			return time.Duration(seconds * float64(time.Second)), err
		}
	}
	return 0, errors.New("the node does not report its processor time")
}
