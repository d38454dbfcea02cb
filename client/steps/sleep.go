package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

// This file has [Sleep], and the parts that all waiting steps share: sleeps, inboxes and calls of children.

// Sleep is a step that returns after d, never earlier. The time counts from the call on the first host. A negative d
// counts as 0, so it can come from time.Until. The run keeps its position in its thread. The package comment says when a run
// that waits leaves its host.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	t, err := nextStepCall(ctx, name)
	if err != nil {
		return err
	}
	return t.sleep(ctx, t.outer.execution.clock.after(max(d, 0)))
}

// SleepUntil is like [Sleep] for a time. A time in the past ends the sleep at once. Later hosts use the time that the
// first one has stored.
func SleepUntil(ctx context.Context, name string, until time.Time) error {
	if until.IsZero() {
		return fmt.Errorf("steps: the sleep %s has the zero time", name)
	}
	t, err := nextStepCall(ctx, name)
	if err != nil {
		return err
	}
	return t.sleep(ctx, t.outer.execution.clock.at(until))
}

// sleep stores the end time in the step's start record, waits until then, and stores the outcome.
func (t stepCall) sleep(ctx context.Context, until event.Time) error {
	_, err := performWait[any](ctx, t, func(ctx context.Context, t stepCall, begin record) (record, error) {
		w := &wait{until: t.waitsUntil(until)}
		if err := t.beginWait(begin, w.until); err != nil {
			return record{}, err
		}
		// park blocks until the time has come. settle then tells the goroutine that ends the waits that the outcome is stored.
		defer w.settle()
		if err := t.park(ctx, w); err != nil {
			return record{}, err
		}
		return t.storeOutcome(record{Value: json.RawMessage("null")})
	})
	return err
}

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
	// errAbandoned means that this goroutine has outlived the agent or the step that has started it. Each of its further waits
	// also fails at once, so a loop that ignores these errors would spin. The scope's brake slows such a loop, and then ends it.
	if err == errAbandoned {
		t.outer.brake.apply()
	}
	return result, err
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

// waitsUntil returns the time that an earlier host has stored for this wait, or else the given one.
func (t stepCall) waitsUntil(own event.Time) event.Time {
	// cutOff is true if an earlier host has begun the wait, and has not ended it.
	if t.history.cutOff() {
		// The clocks of hosts differ. fromRecord converts the time to this host's clock. The record's stamp says how far the
		// earlier host's clock was from the log's time.
		return t.outer.execution.clock.fromRecord(t.history.until, t.history.stamp)
	}
	return own
}

// beginWait stores the wait's start record, begin, with its end time. It does nothing if an earlier host has done so in this run.
func (t stepCall) beginWait(begin record, until event.Time) error {
	// Unlike t.history, the journal has only the records of this run, and none of a failed run that this step continues.
	if t.outer.execution.journal.history(t.name()).cutOff() {
		return nil
	}
	begin.Until = until
	return t.store(begin)
}
