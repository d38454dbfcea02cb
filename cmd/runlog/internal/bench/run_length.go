package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
)

// lengthCmd compares appends to a short run and to a long run. It measures both in turn.
type lengthCmd struct {
	cli.Connection
	Short    int           `help:"Events in the short run." default:"100"`
	Long     int           `help:"Events in the long run." default:"100000"`
	Rounds   int           `help:"Number of rounds. The result is their median." default:"5"`
	Duration time.Duration `help:"How long each measurement takes." default:"1s"`
	Size     int           `help:"Bytes of an event's JSON." default:"256"`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Validate rejects values with which nothing would be measured.
func (c *lengthCmd) Validate() error {
	return cmp.Or(requirePositive("short", c.Short, "long", c.Long, "rounds", c.Rounds, "duration", int(c.Duration)), checkSize("size", c.Size))
}

// lengthPoint is the JSON of the measurement.
type lengthPoint struct {
	Short          int     `json:"shortEvents"`
	Long           int     `json:"longEvents"`
	ShortPerSecond float64 `json:"shortPerSecond"`
	LongPerSecond  float64 `json:"longPerSecond"`
	Ratio          float64 `json:"ratio"` // short to long; 1 means that the length does not matter
}

// Run measures and prints one line. Each round uses a new short run, so that it stays short.
func (c *lengthCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, nodes, err := connect(ctx, &c.Connection)
	if err != nil {
		return err
	}
	conn, err := load.Dial(nodes.leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	prefix := benchPrefix()
	long := prefix + "-long"
	if err := c.fill(ctx, cl, long, c.Long); err != nil {
		return err
	}
	var shorts, longs []float64
	for i := range c.Rounds {
		short := fmt.Sprintf("%s-short-%d", prefix, i)
		if err := c.fill(ctx, cl, short, c.Short); err != nil {
			return err
		}
		for _, m := range []struct {
			run  string
			into *[]float64
		}{{short, &shorts}, {long, &longs}} {
			perSecond, err := c.rate(ctx, conn, nodes.leader, m.run)
			if err != nil {
				return err
			}
			*m.into = append(*m.into, perSecond)
		}
	}
	p := lengthPoint{Short: c.Short, Long: c.Long, ShortPerSecond: median(shorts), LongPerSecond: median(longs)}
	p.Ratio = p.ShortPerSecond / p.LongPerSecond
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, p)
	}
	fmt.Fprintf(t.Out, "%d events %.0f/s, %d events %.0f/s, ratio %.2f\n", p.Short, p.ShortPerSecond, p.Long, p.LongPerSecond, p.Ratio)
	return nil
}

// fill creates a run with n events, in appends of up to 500.
func (c *lengthCmd) fill(ctx context.Context, cl *client.Client, run string, n int) error {
	start, err := event.ParseBody(benchStart(run))
	if err != nil {
		return err
	}
	batch, delta := start, event.Event{Raw: benchDelta(c.Size)}
	for seq := uint64(0); n > 0; seq++ {
		for len(batch) < min(n, 500) {
			batch = append(batch, delta)
		}
		producer := event.Producer{ID: "bench", Seq: seq}
		if _, err := cl.Append(ctx, event.Batch{Run: event.RunID(run), Producer: &producer, Events: batch}); err != nil {
			return err
		}
		n, batch = n-len(batch), nil
	}
	return nil
}

// rate returns how many appends per second one writer makes to a run.
func (c *lengthCmd) rate(ctx context.Context, conn *load.Conn, addr, run string) (float64, error) {
	request := load.Request("POST", addr, eventsPath(run), jsonHeader, benchDelta(c.Size))
	r := load.Run(ctx, []load.Op{func() error { return conn.Do(randomizeDeltas(request)) }}, c.Duration)
	if r.FirstErr != "" {
		return 0, fmt.Errorf("append to run %s: %s", run, r.FirstErr)
	}
	return r.PerSecond, nil
}

func median(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	slices.Sort(v)
	return v[len(v)/2]
}
