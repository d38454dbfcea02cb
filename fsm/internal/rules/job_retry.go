package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A retry takes the turn of the failed run. Messages that were queued behind that run, and that no host has seen, are older than
// the retry but come after it: see [event.Await.Retry] and inTurnOrder in package project.
//
// A queued run that resumes an interrupt blocks the retry, because the cluster has already accepted its decision.

// retryRun creates the run that continues the failed run c.Parent. If that retry is the newest run of the thread already, the
// result is that run. So a failed run has at most one.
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

// idleRuns returns a test for the runs that the node of a forced retry has found idle, or nil.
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

// overridesDismissal is for an interrupt that a queued message has cancelled when it got its turn. It reports whether a
// retry may still repeat its decision on that interrupt. The retry may as long as no host has seen the message, or if it
// passes the message. started is the retry's first event.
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
