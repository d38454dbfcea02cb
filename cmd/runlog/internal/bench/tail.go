package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// tailCmd measures the time from the sending of an append to the leader until a reader on a follower has
// the event. It sends one event at a time, with pauses. This is the delay that a user sees with a slow agent.
type tailCmd struct {
	cli.Connection
	Events int           `help:"How many events." default:"200"`
	Every  time.Duration `help:"The pause between two events." default:"40ms"`
	Size   int           `help:"Bytes of an event's JSON." default:"256"`
	Output string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// tailPoint is the JSON of the measurement. Durations are in nanoseconds.
type tailPoint struct {
	Events int           `json:"events"`
	P50    time.Duration `json:"p50Ns"`
	P99    time.Duration `json:"p99Ns"`
	AckP50 time.Duration `json:"ackP50Ns"`
	AckP99 time.Duration `json:"ackP99Ns"`
}

// Validate rejects values with which nothing would be measured.
func (c *tailCmd) Validate() error {
	return cmp.Or(requirePositive("events", c.Events, "every", int(c.Every)), checkSize("size", c.Size))
}

// Run measures and prints one line.
func (c *tailCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, nodes, err := connect(ctx, &c.Connection)
	if err != nil {
		return err
	}
	if len(nodes.followers) == 0 {
		return errors.New("the cluster has no follower to read from")
	}
	p, err := c.measure(ctx, cl, nodes)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	fmt.Fprintf(t.Out, "isolated event, sent to visible on a follower  n=%d  p50=%s p99=%s   (acknowledged p50=%s p99=%s)\n",
		p.Events, p.P50.Round(time.Microsecond), p.P99.Round(time.Microsecond), p.AckP50.Round(time.Microsecond), p.AckP99.Round(time.Microsecond))
	return nil
}

func (c *tailCmd) measure(ctx context.Context, cl *client.Client, nodes roles) (tailPoint, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	run := benchPrefix()
	conn, err := load.Dial(nodes.leader)
	if err != nil {
		return tailPoint{}, err
	}
	defer conn.Close()
	if err := beginRun(ctx, cl, run); err != nil {
		return tailPoint{}, err
	}
	arrivals, err := c.follow(ctx, nodes.followers[0], event.RunID(run))
	if err != nil {
		return tailPoint{}, err
	}
	request := load.Request("POST", nodes.leader, eventsPath(run), jsonHeader, benchDelta(c.Size))
	var visible, acked []time.Duration
	for i := 0; i < c.Events+c.warmup(); i++ {
		sleep.For(ctx, c.Every)
		sent := time.Now()
		if err := conn.Do(request); err != nil {
			return tailPoint{}, err
		}
		ack := time.Since(sent)
		at, ok := <-arrivals
		if !ok {
			return tailPoint{}, errors.New("the tail ended early")
		}
		if i >= c.warmup() {
			visible, acked = append(visible, at.Sub(sent)), append(acked, ack)
		}
	}
	p := tailPoint{Events: len(visible)}
	p.P50, p.P99 = load.Quantiles(visible)
	p.AckP50, p.AckP99 = load.Quantiles(acked)
	return p, nil
}

// warmup is the number of first events that are not measured.
func (c *tailCmd) warmup() int { return c.Events / 10 }

// follow tails a run on one node. It returns when the two events that [beginRun] has written have arrived, so that the tail
// is live. The channel then has the arrival time of each later event.
func (c *tailCmd) follow(ctx context.Context, addr string, run event.RunID) (<-chan time.Time, error) {
	node := c.Connection
	node.Server = []string{"http://" + addr}
	if isHTTPS(c.Server[0]) {
		node.Server = []string{"https://" + addr}
	}
	cl, err := node.Client()
	if err != nil {
		return nil, err
	}
	arrivals := make(chan time.Time, 64)
	begun := make(chan error, 1)
	go func() {
		defer close(arrivals)
		for rec, err := range cl.Tail(ctx, run, 0) {
			now := time.Now()
			switch {
			case err != nil:
				begun <- err
				return
			case rec.Offset == 1:
				begun <- nil
			case rec.Offset > 1:
				select {
				case arrivals <- now:
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return arrivals, <-begun
}
