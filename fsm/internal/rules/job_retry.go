package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for retries. A retry is a new run that continues a failed run in the same thread.
//
// The open runs of a thread go to hosts one after the other: each waits in the thread's queue for its "turn". A retry takes the
// failed run's position in that queue. For example, run A fails while the run B of a user's message is queued behind it, and
// no host has got B. The retry of A is then newer than B, but runs first: see [event.Await.Retry] and inTurnOrder in package
// project.
//
// A forced retry can also "pass" later runs that were idle, which means that they have no step, no tool call and no reply.
// These runs are ignored from then on.
//
// A queued run that resumes an interrupt blocks the retry, because the cluster has already accepted its decision.

// retryRun creates the run that continues the failed run c.Parent. If the newest run of the thread is already such a retry, it returns
// that run instead. So a failed run has at most one retry. position is the index of the command in its log entry.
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
	// A later turn of the conversation has begun.
	case after.MovedOn:
		return refuse(&event.NotRetryable{Reason: event.RetryMovedOn}), nil
	case after.Retry != nil:
		return event.Result{Run: after.Retry.View()}, nil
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
	// after.Waiting is the oldest open message behind the failed run that no host has got. If it is still queued (Unheard), it
	// waits anyway. Otherwise it got its turn when that run failed, and must now wait again, for the end of the retry.
	if after.Waiting != nil && !after.Waiting.Dispatch.Unheard() {
		r := writableRun(tx, after.Waiting)
		r.ChangeDispatch(func(d *event.Dispatch) { d.Await = event.Await{Retry: true} })
		// false: this does not renew a lease.
		leaseChanged(tx, r, false)
	}
	return result, markPassed(tx, after.Passed)
}

// inheritSettings gives a retry the settings of the failed run.
func inheritSettings(c *event.CreateRun, failed *stored.Run) {
	d := failed.Dispatch.OrZero()
	c.Agent, c.Limit, c.RetainMs, c.Metadata = d.Agent, d.Limit, failed.RetainMs, failed.Metadata
	// TakeoverMs is how long a run may be without a host. A run that was created by its host can have none, or 0. But the retry
	// begins without a host, so it needs time to get one.
	c.TakeoverMs = failed.TakeoverMs
	if stored.OrZero(c.TakeoverMs) == 0 {
		c.TakeoverMs = new(int64(event.DefaultReleaseWindowMs))
	}
	if !failed.Strict {
		c.Grammar = event.GrammarLenient
	}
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

// waitsForLaterRetry reports whether open[0], the oldest open run of a thread, must wait for a retry that was created after it.
// That is so if one of the newer runs is a retry that is not queued itself. open[0] is then only delayed, unlike the runs of
// markPassed. Below [event.LevelEndings], the result is always false.
func waitsForLaterRetry(tx *transaction, open []*stored.OpenRun) bool {
	return tx.level >= event.LevelEndings && slices.ContainsFunc(open[1:], func(o *stored.OpenRun) bool { return o.Retry && !o.Queued() })
}

// overridesDismissal reports whether the retry r may repeat a decision on the interrupt i, which the cluster has cancelled
// ("dismissed"). started is the retry's first event. The scenario:
//
//  1. Run A resumes i with a decision, and fails. So i opens again.
//  2. The queued run B of a user's message gets its turn, which cancels i: see [dismissInterrupts].
//  3. r retries A, and repeats A's decision.
//
// That is allowed if no host has got B, or if r passes B.
func overridesDismissal(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt) (bool, error) {
	// by is the run B.
	by, gone, err := existingRun(tx, i.Answerer)
	switch {
	case gone != nil, err != nil, by.Thread != r.Thread:
		return false, err
	case state.IsUnclaimedMessage(by):
		return true, nil
	// A host has got the message. So the decision must be in the retry's first event (r.Tail is still 0 then), and that event must
	// list the message's run as passed.
	case r.Tail > 0, !slices.Contains(event.PassedBy(started), by.ID):
		return false, nil
	}
	// Runs with earlier decisions on the interrupt may have run their tools, and only their records show that. But retention was
	// free to delete these runs while the interrupt was cancelled. So walk from the interrupted run (AskedBy) to the end of the
	// thread, and allow the retry only if no run on the way is deleted.
	next, err := tx.state.RunOf(i.AskedBy)
	deleted := false
	for next != nil && !deleted && err == nil {
		next, deleted, err = state.FindNext(tx.state, next)
	}
	return !deleted, err
}
