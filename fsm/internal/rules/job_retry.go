package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for retries. A retry is a new run that continues a failed run in the same thread.
//
// For example, run A fails while the run B of a user's message is queued behind it. As long as no host has got B, A can be retried.
// The retry is newer than B, but takes A's position in the thread's queue, so B waits for it.
//
// Once a host has got B, the thread has moved on. Then only a forced retry is possible, and only if B has ended without a step, a tool
// call or a reply. The retry "passes" such an idle run, which is ignored from then on.

// retryRun creates the run that continues the failed run c.Parent. If the newest run of the thread is already such a retry, it returns
// that run instead. So a failed run has at most one retry. position is the index of the command in its log entry.
func retryRun(tx *transaction, position int, c *command.CreateRun) (command.Result, error) {
	failed, refusal, err := existingRun(tx, c.Parent)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case !failed.Failed() || failed.Thread != c.Thread:
		return refuse(&event.NotRetryable{Reason: event.RetryStatus}), nil
	}
	after, err := state.FindAfterFailure(tx.state, failed, tx.level, idleRuns(tx, c))
	switch {
	case err != nil:
		return command.Result{}, err
	// A later turn of the conversation has begun.
	case after.MovedOn:
		return refuse(&event.NotRetryable{Reason: event.RetryMovedOn}), nil
	case after.Retry != nil:
		return command.Result{Run: after.Retry.View()}, nil
	}
	// Only "not found" means that the new id is free. The id of a deleted run stays in use.
	if _, refusal, err := existingRun(tx, c.Run); err != nil || refusal == nil || refusal.Code() != event.CodeRunNotFound {
		return refuse(event.ErrRunExists), err
	}
	inheritSettings(c, failed)
	// If the retry of an earlier turn is still open, this one queues behind it.
	c.Enqueue = after.Behind
	result, err := createNewRun(tx, position, c, failed)
	if !result.Created || err != nil {
		return result, err
	}
	if after.Waiting != nil { // the run B
		delayUntilRetryEnds(tx, after.Waiting)
	}
	return result, markPassed(tx, after.Passed)
}

// idleRuns returns a function that reports whether a forced retry may pass a run. The node that proposed the retry has listed the idle
// runs in its first event. The result is nil if the retry may pass no runs.
func idleRuns(tx *transaction, c *command.CreateRun) func(event.RunID) bool {
	if tx.level < command.LevelIdleRuns || !c.Force || c.Started == nil {
		return nil
	}
	idle := retries.PassedBy(c.Started.Raw)
	return func(id event.RunID) bool { return slices.Contains(idle, id) }
}

// inheritSettings gives a retry the settings of the failed run.
func inheritSettings(c *command.CreateRun, failed *stored.Run) {
	d := failed.Dispatch.OrZero()
	c.Agent, c.Limit, c.RetainMs, c.Metadata = d.Agent, d.Limit, failed.RetainMs, failed.Metadata
	// TakeoverMs is how long a run may be without a host. A run that was created by its host can have none, or 0. But the retry
	// begins without a host, so it needs time to get one.
	c.TakeoverMs = failed.TakeoverMs
	if stored.OrZero(c.TakeoverMs) == 0 {
		c.TakeoverMs = new(int64(command.DefaultReleaseWindowMs))
	}
	if !failed.Strict {
		c.Grammar = event.GrammarLenient
	}
}

// delayUntilRetryEnds makes a run wait again that got its turn when the run before it failed.
func delayUntilRetryEnds(tx *transaction, r *stored.Run) {
	if r.Dispatch.QueuedOrSkipped() {
		return
	}
	r = writableRun(tx, r)
	r.ChangeDispatch(func(d *command.Dispatch) { d.Await = command.Await{Retry: true} })
	leaseChanged(tx, r, withoutRenewal)
}

// markPassed lets later retries, calls and branches ignore the runs that a retry has passed.
func markPassed(tx *transaction, runs []event.RunID) error {
	for _, id := range runs {
		r, err := findRun(tx, id)
		if err != nil {
			return err
		}
		r = writableRun(tx, r)
		r.ChangeDispatch(func(d *command.Dispatch) { d.Turn = command.TurnPassed })
		runChanged(tx, r)
	}
	return nil
}
