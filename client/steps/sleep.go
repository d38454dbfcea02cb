package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

// Sleep is a step that returns after d, never earlier. The time counts from the call on the first host. The run keeps its
// place in its thread. The package comment says when a run that waits leaves its host.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	if d < 0 {
		return fmt.Errorf("steps: the sleep %s has the negative duration %v. SleepUntil accepts a time in the past", name, d)
	}
	return SleepUntil(ctx, name, time.Now().Add(d))
}

// SleepUntil is like [Sleep] for a time. A time in the past ends the sleep at once. Later hosts use the time that the
// first one has stored.
func SleepUntil(ctx context.Context, name string, until time.Time) error {
	if until.IsZero() {
		return fmt.Errorf("steps: the sleep %s has the zero time", name)
	}
	_, err := performWait[any](ctx, name, func(ctx context.Context, t task, begin record) (record, error) {
		w := &wait{until: t.waitsUntil(roundUp(until))}
		if err := t.beginWait(begin, w.until); err != nil {
			return record{}, err
		}
		defer w.settle()
		if err := t.park(ctx, w); err != nil {
			return record{}, err
		}
		return t.storeWaited(record{Value: json.RawMessage("null")})
	})
	return err
}

// performWait performs the next step with a user's name as a wait.
func performWait[T any](ctx context.Context, name string, do body) (result T, err error) {
	if name == "" {
		return result, errors.New("steps: a step needs a name")
	}
	s, err := scopeOf(ctx)
	if err != nil {
		return result, err
	}
	return resultOf[T](ctx, task{outer: s, local: s.number(name), repeat: true, waits: true}, func(ctx context.Context, t task, begin record) (record, error) {
		r, err := do(ctx, t, begin)
		if err == nil || t.outer.execution.writer.stopped() != nil || ctx.Err() == nil {
			return r, err
		}
		return t.giveUp(ctx)
	})
}

// giveUp stores that the context of a wait has ended. An exceeded deadline is a failure, as in any other step. After a
// cancel, the wait has lost a race or its caller has failed. On later hosts it must not return before its cancel.
func (t task) giveUp(ctx context.Context) (record, error) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return t.storeWaited(record{Error: errorText(context.Cause(ctx))})
	}
	if err := t.store(record{Cancelled: t.name()}); err != nil {
		return record{}, err
	}
	return record{}, context.Cause(ctx)
}

// waitsUntil returns the time that an earlier host has stored for this wait, or else the given one.
func (t task) waitsUntil(own event.Time) event.Time {
	if t.past.cutOff() {
		return t.past.until
	}
	return own
}

// beginWait stores the begin of a wait, unless an earlier host has done so.
func (t task) beginWait(begin record, until event.Time) error {
	if t.outer.execution.journal.past(t.name()).cutOff() {
		return nil
	}
	begin.Until = until
	return t.store(begin)
}

// storeWaited stores the outcome of a wait. If the cluster rejects it, that is the step's failure.
func (t task) storeWaited(r record) (record, error) {
	r.Step = t.name()
	err := t.store(r)
	if isRejected(err) {
		r = record{Step: t.name(), Error: errorText(withCode(err))}
		err = t.store(r)
	}
	return r, err
}

// roundUp returns the first time of a record that is not before t. It is never 0, which means no time.
func roundUp(t time.Time) event.Time {
	return event.Time(max(t.Add(time.Millisecond-1).UnixMilli(), 1))
}
