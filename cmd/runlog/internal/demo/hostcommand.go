package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// HostCommand is a host process of runlog demo. It runs the scripted agent and reports what it does to its
// parent, as one JSON object per line.
type HostCommand struct {
	cli.Connection
	RunID      event.RunID    `name:"run" required:""`
	ThreadID   event.ThreadID `name:"thread" required:""`
	Holder     event.HolderID `required:""`
	Journal    string         `help:"File to which this host writes its events before it sends them." required:""`
	TakeOver   bool           `help:"Take the run over from the host that wrote the journal, and continue it."`
	Next       bool           `help:"Run the second part of the script."`
	LeaseMs    int64          `default:"1500"`
	TakeoverMs int64
}

// hostNews is one report of a demo host.
type hostNews struct {
	Did    string               `json:"did"` // holds, tool, replayed, finished, refused
	Epoch  event.Epoch          `json:"epoch,omitempty"`
	Replay *client.ReplayResult `json:"replay,omitempty"`
	Why    string               `json:"why,omitempty"`
}

// Run runs the agent until it has finished or a write is rejected. It also ends when its parent has ended.
func (c *HostCommand) Run(ctx context.Context, t *cli.Terminal) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		io.Copy(io.Discard, t.In) // the parent has the other end of the pipe; this goroutine ends with the process
		cancel()
	}()
	tell := func(n hostNews) { _ = cli.PrintJSONLine(t.Out, n) }
	err := c.host(ctx, tell)
	var fenced *event.Fenced
	if errors.As(err, &fenced) {
		tell(hostNews{Did: "refused", Why: fenced.Error()})
		return cli.ErrReported
	}
	return err
}

func (c *HostCommand) host(ctx context.Context, tell func(hostNews)) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	h, done, err := c.hold(ctx, cl, tell)
	if err != nil {
		return err
	}
	defer h.Close()
	journal, err := os.OpenFile(c.Journal, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer journal.Close()
	for _, a := range c.turn().script(c.RunID, c.ThreadID)[done:] {
		if a.tool != "" {
			tell(hostNews{Did: "tool", Why: a.tool})
		}
		// A real host should run its tools under h.Context and stop when it is fenced. This one does not, to
		// show that its late writes are rejected.
		sleep.For(ctx, a.wait)
		if _, err := journal.Write(append(a.raw, '\n')); err != nil {
			return err
		}
		if _, err := h.Append(ctx, event.Event{Raw: a.raw}); err != nil {
			return err
		}
	}
	if _, err := h.Finish(ctx, client.Finished{}); err != nil {
		return err
	}
	tell(hostNews{Did: "finished"})
	return nil
}

func (c *HostCommand) turn() turn {
	if c.Next {
		return nextTurn
	}
	return firstTurn
}

// hold starts the run or takes it over. It returns the number of steps of the script that are already done.
func (c *HostCommand) hold(ctx context.Context, cl *client.Client, tell func(hostNews)) (*client.Handle, int, error) {
	if !c.TakeOver {
		started := false // the host writes RUN_STARTED itself, so that its journal has the whole stream
		h, err := cl.Start(ctx, client.NewRun{
			RunID: c.RunID, ThreadID: c.ThreadID, Started: &started, OnBusy: "reject",
			Holder: c.Holder, LeaseMs: c.LeaseMs, TakeoverMs: &c.TakeoverMs,
		})
		if err != nil {
			return nil, 0, err
		}
		tell(hostNews{Did: "holds", Epoch: h.Epoch()})
		return h, 0, nil
	}
	h, err := cl.Takeover(ctx, c.RunID, client.Takeover{Holder: c.Holder, LeaseMs: c.LeaseMs, Wait: 20 * time.Second})
	if err != nil {
		return nil, 0, err
	}
	tell(hostNews{Did: "holds", Epoch: h.Epoch()})
	done, err := c.copyJournal()
	if err == nil {
		var r client.ReplayResult
		r, err = h.Replay(ctx, client.FileSource(c.Journal), nil)
		tell(hostNews{Did: "replayed", Replay: &r})
	}
	if err != nil {
		h.Close()
		return nil, 0, err
	}
	return h, done, nil
}

// copyJournal copies the journal of the crashed host, except for an incomplete last line, and continues in the
// copy. It returns the number of events.
func (c *HostCommand) copyJournal() (events int, err error) {
	lost, err := os.ReadFile(c.Journal)
	if err != nil {
		return 0, err
	}
	whole := lost[:bytes.LastIndexByte(lost, '\n')+1]
	c.Journal = fmt.Sprintf("%s.%s", c.Journal, c.Holder)
	return bytes.Count(whole, []byte("\n")), os.WriteFile(c.Journal, whole, 0o644)
}
