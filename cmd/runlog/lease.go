package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// leaseCmd groups the commands for leases of runs. They are for scripts, hooks and people. Hosts should use
// package client, which renews leases by itself.
type leaseCmd struct {
	Acquire    leaseAcquireCmd    `cmd:"" help:"Acquire a run's lease at a new epoch."`
	Renew      leaseRenewCmd      `cmd:"" help:"Renew a run's lease."`
	Release    leaseReleaseCmd    `cmd:"" help:"Release a run's lease, so that another host can take over."`
	ReleaseAll leaseReleaseAllCmd `cmd:"" help:"Release all runs of a host before it is stopped."`
}

// leaseAcquireCmd acquires a run's lease.
type leaseAcquireCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Holder  event.HolderID  `help:"Id of the new holder, usually a host." required:"" placeholder:"ID"`
	Term    time.Duration   `help:"How long the lease lasts without a renewal. 0: the server's default." placeholder:"DURATION"`
	Wait    time.Duration   `help:"How long to wait until another holder's lease ends." placeholder:"DURATION"`
	Agent   event.AgentName `type:"word" help:"The name of the run's agent. Required if the run has one." env:"-" file:"-" placeholder:"NAME"`
	IfEpoch *uint64         `help:"Acquire only if the run is at this epoch." placeholder:"N"`
	Steal   bool            `help:"Take the lease even if it is live. Requires --if-epoch."`
	Output  string          `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run acquires the lease and prints the epoch for writes.
func (c *leaseAcquireCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Steal && c.IfEpoch == nil {
		return cli.UsageError("--steal requires --if-epoch, the epoch of the lease to take")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	got, err := cl.Acquire(ctx, c.RunID, client.Acquisition{
		Holder: c.Holder, Agent: c.Agent, LeaseMs: c.Term.Milliseconds(), Wait: c.Wait, IfEpoch: (*event.Epoch)(c.IfEpoch), Steal: c.Steal,
	})
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, struct {
			Epoch       event.Epoch  `json:"epoch"`
			Tail        event.Offset `json:"tail"`
			ExpiresInMs int64        `json:"expiresInMs"`
			Open        *event.Open  `json:"open,omitempty"`
		}{got.Epoch, got.Tail, got.ExpiresInMs, got.Open})
	}
	fmt.Fprintf(t.Out, "epoch %d, tail %d, lasts %s\n", got.Epoch, got.Tail, lasts(got.ExpiresInMs))
	printOpen(t.Out, got.Open)
	return nil
}

// printOpen prints what the previous holder left open.
func printOpen(w io.Writer, open *event.Open) {
	if open == nil {
		return
	}
	for _, o := range []struct {
		what string
		ids  []string
	}{{"messages", open.Messages}, {"tool calls", open.ToolCalls}} {
		if len(o.ids) > 0 {
			fmt.Fprintf(w, "open %s: %s\n", o.what, cli.OneLine(strings.Join(o.ids, ", ")))
		}
	}
}

// lasts returns the remaining time of a lease for people, for example 1m0s for 59.964 s.
func lasts(ms int64) time.Duration {
	d := time.Duration(ms) * time.Millisecond
	if d > 10*time.Second {
		return d.Round(time.Second)
	}
	return d
}

// leaseRenewCmd renews a run's lease once.
type leaseRenewCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Epoch  uint64        `help:"The epoch of the lease." required:"" placeholder:"N"`
	Term   time.Duration `help:"How long the lease lasts from now. 0: the duration with which it was acquired." placeholder:"DURATION"`
	Output string        `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run renews the lease and says whether somebody has requested the end of the run.
func (c *leaseRenewCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	got, err := cl.Renew(ctx, c.RunID, event.Epoch(c.Epoch), c.Term.Milliseconds())
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, struct {
			Epoch           event.Epoch `json:"epoch"`
			ExpiresInMs     int64       `json:"expiresInMs"`
			CancelRequested bool        `json:"cancelRequested"`
		}{got.Epoch, got.ExpiresInMs, got.CancelRequested})
	}
	fmt.Fprintf(t.Out, "epoch %d, lasts %s", got.Epoch, lasts(got.ExpiresInMs))
	if got.CancelRequested {
		fmt.Fprint(t.Out, ", cancel requested")
	}
	fmt.Fprintln(t.Out)
	return nil
}

// leaseReleaseCmd releases one run.
type leaseReleaseCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Epoch    uint64         `help:"The epoch of the lease." required:"" placeholder:"N"`
	Takeover *time.Duration `help:"How long the run waits for another host before the cluster ends it. Default: 1m or the run's own takeover window, whichever is longer." placeholder:"DURATION"`
}

// Run releases the lease and prints nothing.
func (c *leaseReleaseCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	return cl.Release(ctx, c.RunID, event.Epoch(c.Epoch), milliseconds(c.Takeover))
}

func milliseconds(d *time.Duration) *int64 {
	if d == nil {
		return nil
	}
	ms := d.Milliseconds()
	return &ms
}

// leaseReleaseAllCmd releases all runs of a host.
type leaseReleaseAllCmd struct {
	Holder event.HolderID `arg:"" help:"The host's id, as in lease acquire --holder."`
	cli.Connection
	Takeover *time.Duration `help:"How long the runs wait for another host before the cluster ends them. Default: 1m or the run's own takeover window, whichever is longer." placeholder:"DURATION"`
	Output   string         `short:"o" enum:"text,json" default:"text" help:"text, or json: one run per line."`
}

// stopHookTimeout is how long a command of a host's stop hook retries. It is longer than an election, because
// nobody repeats the command.
const stopHookTimeout = 20 * time.Second

// Run releases the runs and prints them.
func (c *leaseReleaseAllCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.ConnectWithRetries(ctx, t, stopHookTimeout)
	if err != nil {
		return err
	}
	runs, err := cl.ReleaseAll(ctx, c.Holder, milliseconds(c.Takeover))
	if err != nil {
		return err
	}
	if c.Output == "json" {
		for _, r := range runs {
			if err := cli.PrintJSONLine(t.Out, r); err != nil {
				return err
			}
		}
		return nil
	}
	fmt.Fprintf(t.Out, "%s released\n", cli.Plural(uint64(len(runs)), "run"))
	for _, r := range runs {
		fmt.Fprintf(t.Out, "%s  epoch %d, tail %d\n", cli.OneLine(string(r.RunID)), r.Epoch, r.Tail)
	}
	return nil
}
