package steps

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
)

// This file has the records of the steps that only wait: sleeps, inboxes and calls of children. For example, a sleep stores:
//
//	{"begin":"bake#1","until":T}     its start record. A host that takes the run over waits for the same T
//	{"step":"bake#1","value":null}   its outcome. If the agent cancels the sleep, {"cancelled":"bake#1"} comes instead

// performWait performs a waiting step. do is its body. If ctx ends during the wait, performWait stores that.
func performWait[T any](ctx context.Context, t stepCall, do body) (T, error) {
	t.waits = true
	result, err := resultOf[T](ctx, t, func(ctx context.Context, t stepCall, begin record) (record, error) {
		r, err := do(ctx, t, begin)
		if err == nil || t.outer.stopped() != nil || ctx.Err() == nil {
			return r, err
		}
		return t.giveUp(ctx)
	})
	if err == errAbandoned {
		// This goroutine has outlived the agent or the step that has started it. Each of its further waits also fails at once, so a
		// loop that ignores these errors would spin.
		t.outer.loopGuard.apply()
	}
	return result, err
}

// waitsUntil returns the end of the wait by this host's clock. That is requested, unless an earlier host has begun the wait.
func (t stepCall) waitsUntil(requested event.Time) event.Time {
	if t.history.cutOff() { // it has begun and not ended
		return t.outer.execution.clock.fromRecord(t.history.until, t.history.stamp)
	}
	return requested
}

// beginWait stores the wait's start record with its end time, unless this run has one already.
func (t stepCall) beginWait(begin record, until event.Time) error {
	// t.history would also count a start record in a failed run that this step continues.
	inThisRun := t.outer.execution.journal.history(t.name())
	if inThisRun.cutOff() {
		return nil
	}
	begin.Until = until
	return t.store(begin)
}

// giveUp stores that the context of a wait has ended. An exceeded deadline is a failure, as in any other step. A cancel means
// that the wait has lost a race, or that its caller has failed. That gets a record of its own, so that the wait does not win
// the race on a later host: there it blocks until it is cancelled again.
func (t stepCall) giveUp(ctx context.Context) (record, error) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return t.storeOutcome(failureOf(context.Cause(ctx)).ofStep(record{}))
	}
	if err := t.store(record{Cancelled: t.name()}); err != nil {
		return record{}, err
	}
	return record{}, context.Cause(ctx)
}
