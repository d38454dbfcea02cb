package steps

import (
	"context"
	"time"

	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// This file calls the agent of a run, waits for its steps, and ends the run with its result.

// What readers get for an error that is not public.
const (
	agentFailedMessage = "The agent failed."
	agentFailedCode    = "agent_failed"
)

// warnAfter is how long a run waits for steps after its agent has returned, until the host names them.
const warnAfter = 10 * time.Second

// runAgent returns the result of [Config.Run]. began is when the host began to read the run.
func runAgent(x *execution, agent func(context.Context) error, began time.Time) error {
	// The root scope numbers the steps that the agent calls directly. Their idempotency keys contain the run id in origin. For a
	// retry, that is the run that failed first, so the keys stay the same.
	root := newScope(x, nil, "", origin{runID: firstRun(x.handle.Run())})
	root.order.caughtUp = x.timeReplay(began) // warns if the replay of the earlier hosts' steps was slow
	// The agent counts as running user code until it calls its first step; see running_functions.go.
	x.uncountAgent = x.functions.begin()
	agentErr := isolate(func() error { return x.callAgent(root, agent) }) // a channel: the agent has its own goroutine
	err := x.awaitAgent(agentErr)
	x.reach(probe.End, probe.Step{}) // a crash test can kill the host here
	if err == nil {
		// The notes are what the steps add to the run's final event, such as interrupts.
		// checkInterrupts only warns, if one asks to approve a tool call that the conversation lacks.
		checkInterrupts(x, root.allNotes())
		if err = x.finish(root.allNotes()); err == nil {
			return nil
		}
	}
	// If a cancel or a drain has stopped the work, fail stores no failure, and leaves the run instead.
	return x.fail(event.RunError{Message: agentFailedMessage, Code: agentFailedCode}, err, root.allNotes())
}

// callAgent returns the error of the agent when no step is open any more.
func (x *execution) callAgent(root *scope, agent func(context.Context) error) error {
	// isolated waits for the function, and turns a panic or a runtime.Goexit into an error.
	err := isolated(func() error {
		ctx := root.enter(x.traceSpans.ofRun(x.writer.ctx))
		// With Config.Summarize, the summaries of the conversation that are due are written before the agent begins.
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
	failed := err != nil
	x.openSteps.end(root, failed) // ends the steps that only wait, such as sleeps
	warning := time.AfterFunc(warnAfter, func() {
		if x.writer.stopped() == nil {
			x.logger.Warn("runlog: the agent has returned 10 s ago, but its run still waits for steps. steps.WithTimeout (timeoutMs) limits a step",
				"run", x.handle.Run().RunID, "steps", x.openSteps.names())
		}
	})
	defer warning.Stop()
	// Wait for the agent's other steps, which can still run in goroutines.
	x.openSteps.close()
	return err
}
