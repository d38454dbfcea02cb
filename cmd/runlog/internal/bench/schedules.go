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

// schedulesCmd measures a new cluster whose schedules all have the same time.
type schedulesCmd struct {
	Schedules int           `help:"Schedules, each of another tenant." default:"10000"`
	Duration  time.Duration `help:"How long each measurement of the idle leader takes." default:"5s"`
	Output    string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Validate rejects values with which nothing would be measured.
func (c *schedulesCmd) Validate() error {
	return requirePositive("schedules", c.Schedules, "duration", int(c.Duration))
}

// schedulesResult has the CPU of the idle leader in cores, and how long after their time all runs exist.
type schedulesResult struct {
	Schedules  int           `json:"schedules"`
	WithoutCPU float64       `json:"leaderCoresWithout"`
	WithCPU    float64       `json:"leaderCores"`
	AllRuns    time.Duration `json:"allRunsNs"`
}

// Run measures, and prints the result.
func (c *schedulesCmd) Run(ctx context.Context, t *cli.Terminal) error {
	r, err := c.measure(ctx, t)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, r)
	}
	_, err = fmt.Fprintf(t.Out, "idle leader: %.3f cores without schedules, %.3f with %s\nall runs exist %s after their time\n",
		r.WithoutCPU, r.WithCPU, grouped(r.Schedules), r.AllRuns.Round(10*time.Millisecond))
	return err
}

func (c *schedulesCmd) measure(ctx context.Context, t *cli.Terminal) (result schedulesResult, err error) {
	cluster, err := startCluster(ctx, t, "")
	if err != nil {
		return result, err
	}
	defer func() { err = cmp.Or(err, context.Cause(ctx), cluster.Stop()) }()
	cl, err := client.New(client.Config{Servers: []string{cluster.Nodes[0].URL()}, RetryFor: setupTimeout})
	if err != nil {
		return result, err
	}
	nodeRoles, err := findRoles(ctx, cl)
	if err != nil {
		return result, err
	}
	cpuMeter, err := newMeter(cluster.Nodes, nodeRoles)
	if err != nil {
		return result, err
	}
	idle := func() float64 {
		sleep.For(ctx, c.Duration) // the nodes write what is in memory
		return cpuMeter.during("", func() { sleep.For(ctx, c.Duration) }).LeaderCPU
	}
	result = schedulesResult{Schedules: c.Schedules, WithoutCPU: idle()}
	// The schedules must not be due before the second measurement has ended. Allow for its two sleeps, for 2 ms to create each
	// schedule, and for a second more. Then round up to a whole minute, as cron needs.
	preparation := 2*c.Duration + time.Duration(c.Schedules)*2*time.Millisecond + time.Second
	due := time.Now().Add(preparation + time.Minute).Truncate(time.Minute)
	if err := c.create(ctx, nodeRoles.leader, due); err != nil {
		return result, err
	}
	if result.WithCPU = idle(); time.Now().After(due) {
		return result, errors.New("the time of the schedules has come before the measurement; the machine is too busy")
	}
	sleep.For(ctx, time.Until(due))
	err = c.awaitRuns(ctx, cl)
	result.AllRuns = time.Since(due)
	return result, err
}

// create creates daily schedules for the hour and minute of due. It borrows the parallel requests of the benchmark growth.
func (c *schedulesCmd) create(ctx context.Context, leader string, due time.Time) error {
	body := fmt.Appendf(nil, `{"cron":"%d %d * * *","input":%s}`, due.UTC().Minute(), due.UTC().Hour(), benchInput)
	return (&growth{leader: leader}).create(ctx, c.Schedules, func(i int) []byte {
		return load.Request("PUT", leader, fmt.Sprintf("/v1/schedules/tenant-%d:digest", i), jsonHeader, body)
	})
}

// awaitRuns returns when each schedule has its run. No host takes them.
func (c *schedulesCmd) awaitRuns(ctx context.Context, cl *client.Client) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 10*setupTimeout, errors.New("some schedules have created no run"))
	defer cancel()
	for sleep.For(ctx, 100*time.Millisecond) == nil {
		list, err := cl.Agents(ctx)
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if len(list.Agents) > 0 && list.Agents[0].Waiting[event.WaitHost] >= c.Schedules {
			return nil
		}
	}
	return context.Cause(ctx)
}
