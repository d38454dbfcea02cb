package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// HostCommand is a host process of runlog demo. It runs the scripted agent and reports what it does to its
// parent, as one JSON object per line.
type HostCommand struct {
	cli.Connection
	RunID      event.RunID     `name:"run" required:""`
	ThreadID   event.ThreadID  `name:"thread" required:""`
	Holder     event.HolderID  `required:""`
	Agent      event.AgentName `help:"The name of the run's agent. Hosts of other agents do not get the run."`
	TakeOver   bool            `help:"Take the run over from another host, and continue it."`
	Next       bool            `help:"Reply to the second user message of the script."`
	StaysIn    string          `help:"The step that does not end before SIGCONT: tool or answer. So the host is still in it when it is killed or paused."`
	LeaseMs    int64           `default:"1500"`
	TakeoverMs int64
}

// hostReport is one report of a demo host.
type hostReport struct {
	Did     string      `json:"did"`
	Epoch   event.Epoch `json:"epoch,omitempty"`
	Attempt int         `json:"attempt,omitempty"` // of a step
	Text    string      `json:"text,omitempty"`    // what the model is going to say, or an error
}

// What a host reports. It reports a step when the step begins.
const (
	didAcquire = "acquired"
	didPlan    = "plan"
	didTool    = "tool"
	didReply   = "answer"
	didFinish  = "finished"
	wasFenced  = "fenced"
)

// Run runs the agent until it has finished or a write is rejected. It also ends when its parent has ended.
func (c *HostCommand) Run(ctx context.Context, t *cli.Terminal) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		io.Copy(io.Discard, t.In) // the parent has the other end of the pipe; this goroutine ends with the process
		cancel()
	}()
	woken := make(chan os.Signal, 1)
	signal.Notify(woken, syscall.SIGCONT)
	defer signal.Stop(woken)
	h, err := c.acquire(ctx)
	if err != nil {
		return err
	}
	report := func(n hostReport) { _ = cli.PrintJSONLine(t.Out, n) }
	report(hostReport{Did: didAcquire, Epoch: h.Epoch()})
	// The scripted agent stays in the step c.StaysIn until woken gets a SIGCONT.
	err = steps.Run(ctx, h, agent{report, c.StaysIn, woken}.run)
	if fenced, ok := errors.AsType[*event.Fenced](err); ok {
		report(hostReport{Did: wasFenced, Text: fenced.Error()})
		return cli.ErrReported
	}
	if err == nil {
		report(hostReport{Did: didFinish})
	}
	return err
}

// acquire starts the run or takes it over.
func (c *HostCommand) acquire(ctx context.Context) (*client.Handle, error) {
	cl, err := c.Client()
	if err != nil {
		return nil, err
	}
	lease := client.Takeover{Holder: c.Holder, LeaseMs: c.LeaseMs, Agent: c.Agent, Wait: 20 * time.Second}
	if c.TakeOver {
		return cl.Takeover(ctx, c.RunID, lease)
	}
	id, userMessage := "question-1", firstUserMessage
	if c.Next {
		id, userMessage = "question-2", nextUserMessage
	}
	run := client.NewRun{
		RunID: c.RunID, ThreadID: c.ThreadID, OnBusy: "reject", Agent: c.Agent, TakeoverMs: &c.TakeoverMs,
		Input: fmt.Appendf(nil, `{"messages":[{"id":%q,"role":"user","content":%q}]}`, id, userMessage),
	}
	if c.Agent == "" {
		run.Holder, run.LeaseMs = c.Holder, c.LeaseMs
		return cl.Start(ctx, run)
	}
	// A run with the name of an agent is created without a lease.
	if _, err := cl.CreateRun(ctx, run); err != nil {
		return nil, err
	}
	return cl.Takeover(ctx, c.RunID, lease)
}
