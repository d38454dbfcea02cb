package steps

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// This file has the entry point for one run: [Config.Run] reads what earlier hosts have stored, calls the agent, and ends
// the run.

// ErrTooManyTakeovers means that too many hosts in a row have died without finishing a step; see [Config].
var ErrTooManyTakeovers = errors.New("too many takeovers without a finished step")

// Config has the options of a run. The zero value has the defaults.
type Config struct {
	// MaxTakeovers is how often in a row a run may be taken over without a finished step. At the next takeover the run
	// fails with the code too_many_takeovers, and the agent is not called. So an agent that crashes its host cannot
	// crash all hosts. A takeover after a release does not count. 0 means 5, and a negative number allows none.
	MaxTakeovers int
	// Drain starts a planned stop when it is closed, for example by SIGTERM. Running steps finish, and their results are
	// stored. No new step starts, except inside a running one. When no step works any more, the agent's context
	// ends with [ErrDrained] or [ErrWaiting], and the run is released. An agent that returns before that ends its run as usual.
	Drain <-chan struct{}
	// DrainWithin limits a drain. After this time, the agent is stopped wherever it is. 0 means 25 s. If the cluster
	// does not respond, the host gives up 2.5 s later.
	DrainWithin time.Duration
	// Result puts the value of [Return] into RUN_FINISHED. All readers of the run can then see it, and
	// [client.Client.Result] returns it.
	Result bool
	// Summarize keeps a long conversation within the context of the model. It can be nil.
	Summarize *Summarize
}

// Run is [Config.Run] with the defaults.
func Run(ctx context.Context, h *client.Handle, agent func(context.Context) error) error {
	return Config{}.Run(ctx, h, agent)
}

// Run calls the agent, waits for its steps, and ends the run. It does not wait for steps that themselves only wait: for a time
// (sleeps), a message (inboxes) or a child run (calls). h comes from [client.Client.Start] or [client.Client.Takeover]. Nothing
// else may write with h, and Run closes it. To continue a run from [client.Client.Retry], set Retries in those calls.
//
// While the cluster cannot be reached, steps wait. The agent's context ends when its work must stop. Steps that end
// after this moment store nothing. Run then waits up to 5 s for the agent to return. It waits only half a second if the run
// is cancelled, has timed out or is lost to this host, or if a drain has used up its time. But a run with
// [event.Run.CancelWaits] ends only when the functions of its steps have returned, or the cancel's grace period is over.
//
// The result says what became of the run:
//
//   - nil: it has finished, or it waits for the decision on an [Interrupt].
//   - the agent's error: it has failed with the code agent_failed. Only writers get the text of the error; see
//     [client.Client.Steps]. A panic or a runtime.Goexit in the agent's goroutine counts as an error.
//     A [PublicError] gives readers its own text and code.
//   - [ErrTooManyTakeovers], [ErrInterruptOutdated], [client.ErrCallInDoubt], or [ErrDiverged] without ErrReleased: it has failed.
//   - [client.ErrCancelRequested]: somebody has cancelled it.
//   - [client.ErrRunTimeout]: it has failed, because its time was over. The agent's context ends as after a cancel.
//   - [event.ErrFenced]: another host has it.
//   - [event.ErrRunEnded] or [event.ErrRunDeleted]: the cluster has ended it.
//   - [client.ErrReleased]: ctx or the context of h has ended, the host has drained, or the cluster has rejected this
//     host. Another host can continue at once. The error also wraps the cause. In [Host.Serve], the cause can be
//     [ErrWaiting], or [ErrDiverged] if the host has given the run back.
//
// After any other error, the run could not be released. Another host can continue when the lease has expired.
func (c Config) Run(ctx context.Context, h *client.Handle, agent func(context.Context) error) error {
	return c.run(ctx, h, nil, agent)
}

// run implements Run. If [Host.Serve] has claimed the run, claimSlot is the run's slot in the concurrency of that host, and the
// cluster counts the takeovers. Otherwise claimSlot is nil, and run counts them itself.
func (c Config) run(hostCtx context.Context, h *client.Handle, claimSlot *slot, agent func(context.Context) error) error {
	defer h.Close()
	ctx, stop := context.WithCancelCause(hostCtx)
	x := newExecution(hostCtx, c, newRunWriter(ctx, h, stop), claimSlot)
	defer x.close()
	// The next four lines each start something now, and defer only the function that ends it.
	defer x.limitDrain()()              // stops the work when a drain has used up its time
	defer x.followSkips(h, claimSlot)() // lets the run's clock follow when a test skips time
	defer x.attachProbe()()             // connects a crash test, if there is one
	// The context of h ends when the run is cancelled or lost to this host. The work then stops, too.
	defer context.AfterFunc(h.Context(), func() { stop(context.Cause(h.Context())) })()

	began := time.Now()
	// prepare reads x.journal, which is what earlier hosts have stored. leave releases or ends the run, depending on the error.
	if err := x.prepare(); err != nil {
		return x.leave(err)
	}
	if n := x.journal.takeovers(h.Epoch()); claimSlot == nil && n > c.maxTakeovers() {
		text := fmt.Sprintf("The run was taken over %d times in a row, and no step finished.", n)
		return x.fail(event.RunError{Message: text, Code: "too_many_takeovers"}, ErrTooManyTakeovers, nil)
	}
	// The root scope numbers the steps that the agent calls directly. Their idempotency keys contain the run id in source. For a
	// retry, that is the run that failed first, so the keys stay the same.
	root := newScope(x, nil, "", source{runID: firstRun(h.Run())})
	// caughtUp runs when the agent has called all steps that earlier hosts have called. It warns if that was slow.
	root.order.caughtUp = x.timeReplay(began)
	// The agent counts as running user code until it calls its first step; see running_functions.go.
	x.uncountAgent = x.functions.begin()
	// isolate runs the function in a goroutine of its own, and returns a channel for its error.
	err := x.awaitAgent(isolate(func() error { return x.callAgent(root, agent) }))
	x.reach(probe.End, probe.Step{}) // a crash test can kill the host here
	if err == nil {
		// A note is something that a step adds to the run's final event, such as an interrupt.
		checkInterrupts(x, root.allNotes())
		if err = x.finish(root.allNotes()); err == nil {
			return nil
		}
	}
	// If the work was stopped, for example by a cancel or a drain, fail stores no failure, and calls leave instead.
	return x.fail(event.RunError{Message: agentFailedMessage, Code: agentFailedCode}, err, root.allNotes())
}

// What readers get for an error that is not public.
const (
	agentFailedMessage = "The agent failed."
	agentFailedCode    = "agent_failed"
)

// warnAfter is how long a run waits for steps after its agent has returned, until the host names them.
const warnAfter = 10 * time.Second

// callAgent returns the error of the agent when no step is open any more.
func (x *execution) callAgent(root *scope, agent func(context.Context) error) error {
	// isolated waits for the function, and turns a panic or a runtime.Goexit into an error.
	err := isolated(func() error {
		ctx := root.enter(x.traceSpans.ofRun(x.writer.ctx))
		if err := summarize(ctx, root); err != nil {
			return err
		}
		return agent(ctx)
	})
	x.uncountAgent()
	if err == nil {
		// The agent must have called all steps that earlier hosts have called. Otherwise the run has diverged.
		err = root.catchUp()
	}
	// End the agent's sleeps, inboxes and calls, and record whether the agent has failed.
	x.openSteps.end(root, err != nil)
	defer time.AfterFunc(warnAfter, func() {
		if x.writer.stopped() == nil {
			x.logger.Warn("runlog: the agent has returned 10 s ago, but its run still waits for steps. steps.WithTimeout (timeoutMs) limits a step",
				"run", x.handle.Run().RunID, "steps", x.openSteps.names())
		}
	}).Stop()
	// Wait for the agent's other steps, which can still run in goroutines.
	x.openSteps.close()
	return err
}

// close stops the work, and waits for the goroutines of this package.
func (x *execution) close() {
	x.writer.close()
	// waiterOnce starts the goroutine that ends sleeps, inboxes and calls. Use it up, so that an agent that is still running
	// cannot start that goroutine after the Wait.
	x.waiterOnce.Do(func() {})
	x.goroutines.Wait()
}

func (c Config) maxTakeovers() int {
	if c.MaxTakeovers == 0 {
		return 5
	}
	return max(c.MaxTakeovers, 0)
}
