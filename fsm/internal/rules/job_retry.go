package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for retries. A retry is a new run that continues a failed run in the same thread.
//
// It takes the failed run's position in the thread's queue. Messages that were queued behind the failed run, and that no host has
// seen, are older than the retry but run after it: see [event.Await.Retry] and inTurnOrder in package project. A forced retry can also
// "pass" later runs that were idle, which means that they have no step, no tool call and no reply. These runs are ignored from then on.
//
// A queued run that resumes an interrupt blocks the retry, because the cluster has already accepted its decision.

// retryRun creates the run that continues the failed run c.Parent. If the newest run of the thread is already such a retry, it returns
// that run instead. So a failed run has at most one retry.
func retryRun(tx *transaction, position int, c *event.CreateRun) (event.Result, error) {
	failed, refusal, err := existingRun(tx, c.Parent)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case !failed.Failed() || failed.Thread != c.Thread:
		return refuse(&event.NotRetryable{Reason: event.RetryStatus}), nil
	}
	after, err := state.FindAfterFailure(tx.state, failed, tx.level, idleRuns(tx, c))
	switch {
	case err != nil:
		return event.Result{}, err
	case after.MovedOn:
		return refuse(&event.NotRetryable{Reason: event.RetryMovedOn}), nil
	case after.Retry != nil:
		return event.Result{Run: after.Retry.View()}, nil
	}
	if _, refusal, err := existingRun(tx, c.Run); err != nil || refusal == nil || refusal.Code() != event.CodeRunNotFound {
		return refuse(event.ErrRunExists), err
	}
	d := failed.Dispatch.OrZero()
	c.Agent, c.Limit, c.RetainMs, c.Metadata = d.Agent, d.Limit, failed.RetainMs, failed.Metadata
	if c.TakeoverMs = failed.TakeoverMs; stored.OrZero(c.TakeoverMs) == 0 {
		c.TakeoverMs = new(int64(event.DefaultReleaseWindowMs)) // the failed run had its host from the start
	}
	if !failed.Strict {
		c.Grammar = event.GrammarLenient
	}
	c.Enqueue = after.Behind
	result, err := createNewRun(tx, position, c, failed)
	if !result.Created || err != nil {
		return result, err
	}
	if after.Waiting != nil && !after.Waiting.Dispatch.Unheard() {
		r := writableRun(tx, after.Waiting)
		r.ChangeDispatch(func(d *event.Dispatch) { d.Await = event.Await{Retry: true} })
		leaseChanged(tx, r, false)
	}
	return result, markPassed(tx, after.Passed)
}

// idleRuns returns a function that reports whether a forced retry may pass a run. The node that proposed the retry has listed the idle
// runs in its first event. The result is nil if the retry may pass no runs.
func idleRuns(tx *transaction, c *event.CreateRun) func(event.RunID) bool {
	if tx.level < event.LevelIdleRuns || !c.Force || c.Started == nil {
		return nil
	}
	idle := event.PassedBy(c.Started.Raw)
	return func(id event.RunID) bool { return slices.Contains(idle, id) }
}

// markPassed lets later retries, calls and branches ignore the runs that a retry has passed.
func markPassed(tx *transaction, runs []event.RunID) error {
	for _, id := range runs {
		r, err := findRun(tx, id)
		if err != nil {
			return err
		}
		r = writableRun(tx, r)
		r.ChangeDispatch(func(d *event.Dispatch) { d.Turn = event.TurnPassed })
		runChanged(tx, r)
	}
	return nil
}

// passedByRetry reports whether the oldest of a thread's open runs must wait for a retry that was created after it.
func passedByRetry(tx *transaction, open []*stored.OpenRun) bool {
	return tx.level >= event.LevelEndings && slices.ContainsFunc(open[1:], func(o *stored.OpenRun) bool { return o.Retry && !o.Queued() })
}

// overridesDismissal reports whether the retry r may repeat the failed run's decision on interrupt i, although a queued message has
// cancelled i in the meantime: see [dismissInterrupts]. That is allowed if no host has seen the message, or if the retry passes the
// message's run. started is the retry's first event.
func overridesDismissal(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt) (bool, error) {
	by, gone, err := existingRun(tx, i.Answerer)
	switch {
	case gone != nil, err != nil, by.Thread != r.Thread:
		return false, err
	case state.IsUnclaimedMessage(by):
		return true, nil
	case r.Tail > 0, !slices.Contains(event.PassedBy(started), by.ID):
		return false, nil
	}
	// While the interrupt was cancelled, retention has not kept the runs with earlier decisions on it. Their tools may have run,
	// so none of these runs may be deleted.
	next, err := tx.state.RunOf(i.AskedBy)
	deleted := false
	for next != nil && !deleted && err == nil {
		next, deleted, err = state.FindNext(tx.state, next)
	}
	return !deleted, err
}
