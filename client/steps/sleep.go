package steps

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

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

// sleep stores the end time in the step's start record (begin), waits until then, and stores the outcome.
func (t stepCall) sleep(ctx context.Context, until event.Time) error {
	_, err := performWait[any](ctx, t, func(ctx context.Context, t stepCall, begin record) (record, error) {
		w := &wait{until: t.waitsUntil(until)}
		if err := t.beginWait(begin, w.until); err != nil {
			return record{}, err
		}
		defer w.settle() // lets the run's next wait end, after this outcome is stored
		if err := t.park(ctx, w); err != nil {
			return record{}, err
		}
		return t.storeOutcome(record{Value: json.RawMessage("null")})
	})
	return err
}
