package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// showCmd prints one run.
type showCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	cli.Connection
	Linearizable bool   `help:"Include everything that was acknowledged before this read."`
	Output       string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// shownRun is the output of `runlog show`.
type shownRun struct {
	event.Run
	Failure *event.AgentFailure `json:"failure,omitempty"`
	// Retries are the run that retries this one, the run that retries that one, and so on.
	Retries []shownRetry `json:"retries,omitempty"`
	// OpenInterrupts has the names that `runlog interrupts decide` takes.
	OpenInterrupts []string `json:"openInterrupts,omitempty"`
	failedStep     string   // see [failedStepText]
}

type shownRetry struct {
	RunID  event.RunID  `json:"runId"`
	Status event.Status `json:"status"`
}

// Run prints the run. If a part cannot be read, it prints the rest first.
func (c *showCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	read := client.Read{Linearizable: c.Linearizable}
	run, err := cl.Run(ctx, c.RunID, client.View{Read: read})
	if err != nil {
		return err
	}
	shown := shownRun{Run: run}
	var failureErr, threadErr error
	if run.Status.HasError() {
		failureErr, threadErr = shown.readFailure(ctx, cl), shown.readRetries(ctx, cl, read)
	} else if pendingInterrupts(&run) > 0 {
		threadErr = shown.readOpenInterrupts(ctx, cl, read)
	}
	if c.Output == "json" {
		err = cli.PrintJSON(t.Out, shown)
	} else {
		err = shown.print(t.Out)
	}
	return errors.Join(err,
		noteIfForbidden(t.Err, failureErr, "The exception and its step are hidden, because they need the permission write."),
		noteIfForbidden(t.Err, threadErr, "Retries and interrupts are hidden, because they need the permission read on the thread."))
}

// noteIfForbidden prints a note in place of an error that a missing permission has caused. It returns any other error.
func noteIfForbidden(w io.Writer, err error, note string) error {
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "forbidden" {
		fmt.Fprintln(w, note)
		return nil
	}
	return err
}

func (r *shownRun) readFailure(ctx context.Context, cl *client.Client) error {
	same := client.Read{MinOffset: r.Tail} // the requests can reach another node
	tree, err := cl.Steps(ctx, r.RunID, same)
	if err != nil || tree.Failure == nil {
		return err
	}
	var calls []client.ToolCall
	if step := failedStepOf(&tree); step.ToolCallID != "" {
		calls, err = callsOfSteps(ctx, cl, r.RunID, []event.Step{step}, client.View{Read: same})
	}
	r.Failure, r.failedStep = tree.Failure, failedStepText(&tree, calls)
	return err
}

// readRetries follows the retries to the last one, because any of them can have done the work.
func (r *shownRun) readRetries(ctx context.Context, cl *client.Client, read client.Read) error {
	for last := &r.Run; last.Status.HasError(); {
		retry, err := findRetry(ctx, cl, last, read)
		if retry == nil {
			return err
		}
		r.Retries, last = append(r.Retries, shownRetry{retry.RunID, retry.Status}), retry
	}
	return nil
}

// findRetry returns the run that retries a failed one, or nil.
func findRetry(ctx context.Context, cl *client.Client, failed *event.Run, read client.Read) (*event.Run, error) {
	for run, err := range cl.RunsWith(ctx, event.RunQuery{ThreadID: failed.ThreadID, ParentRunID: failed.RunID}, read) {
		if err != nil {
			return nil, err
		}
		if run.RetryOf == failed.RunID {
			return &run, nil
		}
	}
	return nil, nil
}

func (r *shownRun) readOpenInterrupts(ctx context.Context, cl *client.Client, read client.Read) error {
	interrupts, err := interruptsOf(ctx, cl, &r.Run, read)
	for _, i := range interrupts {
		if i.Status == event.InterruptPending {
			r.OpenInterrupts = append(r.OpenInterrupts, decisionName(&i))
		}
	}
	return err
}

// statusText adds what a waiting run waits for, because it keeps that status after its interrupts are closed.
func (r *shownRun) statusText() string {
	switch {
	case r.PendingInterrupts == nil:
		return string(r.Status)
	case *r.PendingInterrupts == 0:
		return fmt.Sprintf("%s (interrupt closed: it needs no decision)", r.Status)
	}
	return fmt.Sprintf("%s (for a decision on %s)", r.Status, cli.Plural(uint64(*r.PendingInterrupts), "interrupt"))
}

// print prints a line for each value that the run has.
func (r *shownRun) print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(name, value string) {
		// The further lines of a message stay in its column, so they cannot pass for other values.
		if text := strings.TrimSpace(strings.ReplaceAll(cli.Printable(value), "\t", " ")); text != "" {
			fmt.Fprintf(tw, "%s\t%s\n", name, strings.ReplaceAll(text, "\n", "\n\t"))
		}
	}
	line("run", string(r.RunID))
	line("thread", string(r.ThreadID))
	line("agent", string(r.Agent))
	line("caller", string(r.CallerRunID))
	line("retry of", string(r.RetryOf))
	line("status", r.statusText())
	for _, retry := range r.Retries {
		line("retried as", fmt.Sprintf("%s (%s)", cli.OneLine(string(retry.RunID)), retry.Status))
	}
	for _, name := range r.OpenInterrupts {
		line("interrupt", cli.OneLine(name))
	}
	if !r.Ended {
		line("lease", leaseCell(r.Run))
	}
	line("started", cli.Clock(r.StartedAt))
	if r.EndedAt != nil {
		line("ended", fmt.Sprintf("%s, after %s", cli.Clock(*r.EndedAt), tookCell(r.StartedAt, *r.EndedAt)))
	} else {
		line("updated", cli.Clock(r.UpdatedAt))
	}
	if r.Recorded.StartedAt != 0 {
		line("recorded start", cli.Clock(r.Recorded.StartedAt))
	}
	if r.Error != nil {
		line("code", r.Error.Code)
		line("message", r.Error.Message)
	}
	if r.Failure != nil {
		line("exception", exceptionOf(r.Failure))
		line("step", r.failedStep)
	}
	return tw.Flush()
}
