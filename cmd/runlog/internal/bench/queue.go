package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/sleep"
)

// queueCmd is `runlog bench queue`. It shows whether a claim, a host's request for a run, gets more expensive if many runs wait
// for the same agent. It measures claims before and after it creates such a backlog. Each kind of backlog gets a new cluster.
type queueCmd struct {
	Runs     int           `help:"Runs in the backlog." default:"100000"`
	Tenants  int           `help:"Tenants of the backlog." default:"10000"`
	Hosts    int           `help:"Hosts that claim." default:"16"`
	Duration time.Duration `help:"How long each measurement takes." default:"5s"`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text, or json with one backlog per line."`
}

// Validate rejects values with which nothing would be measured.
func (c *queueCmd) Validate() error {
	return requirePositive("runs", c.Runs, "tenants", c.Tenants, "hosts", c.Hosts, "duration", int(c.Duration))
}

// queuePoint has the results of one backlog.
type queuePoint struct {
	Tenants int  `json:"tenants"`
	Limits  bool `json:"limitKeyForEachRun"`
	// Any is for hosts that accept every run. WithPrefix is for hosts that accept only the threads "tenant-0:chat/…". That
	// tenant has runs in the backlog, but in other threads, so these claims must pass over them.
	Any        claimCost `json:"any"`
	WithPrefix claimCost `json:"withPrefix"`
	// Place says how many slots must become free until another tenant's run gets one, if the backlog has all slots. It is only
	// measured with one tenant. A slot is a host's room for one run.
	Place int `json:"place,omitempty"`
}

// claimCost is the leader's CPU time for a claim and the release of its run.
type claimCost struct {
	Empty  time.Duration `json:"emptyNs"`  // before the backlog exists
	Beside time.Duration `json:"besideNs"` // with the backlog
}

func (c claimCost) cells() string {
	return fmt.Sprintf("%s\t%s\t%.2f", inMilliseconds(c.Empty), inMilliseconds(c.Beside), float64(c.Beside)/float64(c.Empty))
}

// Run measures one backlog after the other.
func (c *queueCmd) Run(ctx context.Context, t *cli.Terminal) error {
	tw := tabwriter.NewWriter(t.Out, 0, 0, 2, ' ', 0)
	if c.Output == "text" {
		fmt.Fprintln(tw, "TENANTS\tLIMIT KEYS\tCPU/CLAIM: EMPTY\tBESIDE\tRATIO\tWITH PREFIX: EMPTY\tBESIDE\tRATIO")
	}
	for _, p := range []queuePoint{{Tenants: c.Tenants}, {Tenants: c.Tenants, Limits: true}, {Tenants: 1, Limits: true}} {
		err := c.measure(ctx, t, &p)
		if err == nil && c.Output == "json" {
			err = cli.PrintJSONLine(t.Out, p)
		} else if err == nil {
			fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n", grouped(p.Tenants), map[bool]string{false: "none", true: "one a run"}[p.Limits], p.Any.cells(), p.WithPrefix.cells())
			if p.Place > 0 {
				fmt.Fprintf(tw, "\nWith all slots full of one tenant's backlog, another tenant's run got free slot number %d.\n", p.Place)
			}
		}
		if err != nil {
			return errors.Join(err, tw.Flush())
		}
	}
	return tw.Flush()
}

func (c *queueCmd) measure(ctx context.Context, t *cli.Terminal, p *queuePoint) (err error) {
	cluster, err := startCluster(ctx, t, "")
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, context.Cause(ctx), cluster.Stop()) }()
	nodeRoles, cpuMeter, err := meterOf(ctx, cluster.Nodes)
	if err != nil {
		return err
	}
	hosts, err := newClaimingHosts(nodeRoles.leader)
	if err != nil {
		return err
	}
	chatHosts := hosts
	chatHosts.prefix = "tenant-0:chat/"
	// These runs are there to be claimed and released again and again, also before the backlog exists.
	if err := chatHosts.createRuns(ctx, c.Hosts); err != nil {
		return err
	}
	// cost measures the leader's CPU time for each claim. It reports a failure in err, and does nothing after one.
	cost := func(h claimingHosts) time.Duration {
		var perSecond float64
		if err != nil {
			return 0
		}
		cores := cpuMeter.during("", func() { perSecond, err = h.claimsPerSecond(ctx, c.Hosts, c.Duration) }).LeaderCPU
		return time.Duration(cores / max(perSecond, 1) * float64(time.Second))
	}
	if p.Any.Empty, p.WithPrefix.Empty = cost(hosts), cost(chatHosts); err != nil {
		return err
	}
	if err := (backlog{count: c.Runs, fields: p.fields}).create(ctx, nodeRoles.leader); err != nil {
		return err
	}
	sleep.For(ctx, 2*c.Duration) // let the nodes flush the backlog, so that this work is not measured
	if p.Any.Beside, p.WithPrefix.Beside = cost(hosts), cost(chatHosts); err == nil && p.Tenants == 1 {
		p.Place, err = hosts.slotOfAnotherTenant(ctx, c.Hosts)
	}
	return err
}

// fields returns the JSON fields of the request that creates run i of the backlog.
func (p *queuePoint) fields(i int) string {
	fields := fmt.Sprintf(`"threadId":"tenant-%d:batch/%d"`, i%p.Tenants, i)
	if p.Limits {
		fields += fmt.Sprintf(`,"limit":{"key":"customer-%d","max":1}`, i)
	}
	return fields
}

// slotOfAnotherTenant measures fairness. It fills all slots of a host with runs of the backlog, and creates a run of a new
// tenant. Then it repeatedly ends a run and claims the next. It returns the number of the claim that gets the new tenant's run.
func (h claimingHosts) slotOfAnotherTenant(ctx context.Context, slots int) (int, error) {
	running, err := h.client.Claim(ctx, client.Claim{Holder: "full", Max: min(slots, command.MaxClaimedRuns)})
	if err != nil {
		return 0, err
	}
	newcomer, err := h.client.CreateRun(ctx, client.NewRun{ThreadID: "newcomer:1", Input: []byte(benchInput)})
	for slot := 1; err == nil && len(running) > 0; slot++ {
		if err := h.finish(ctx, running[0]); err != nil {
			return 0, err
		}
		var next client.ClaimedRun
		if next, err = h.claim(ctx, "full"); next.RunID == newcomer.RunID {
			return slot, nil
		}
		running = append(running[1:], next)
	}
	return 0, cmp.Or(err, errors.New("the host has got no run of the backlog"))
}
