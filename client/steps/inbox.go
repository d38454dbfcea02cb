package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// Input is the RunAgentInput of a run that an [Inbox] has taken.
type Input struct {
	// Messages are all messages of the input. Some clients send the earlier messages of the thread, too.
	Messages []client.Message `json:"messages"`
	// Raw is the whole input.
	Raw json.RawMessage `json:"-"`
}

// UnmarshalJSON keeps the input's own bytes in Raw.
func (in *Input) UnmarshalJSON(b []byte) error {
	type plain Input
	in.Raw = slices.Clone(b)
	return json.Unmarshal(b, (*plain)(in))
}

// MarshalJSON returns the input as it was received, so that it can be part of a step's result.
func (in Input) MarshalJSON() ([]byte, error) {
	type plain Input
	if in.Raw == nil {
		return json.Marshal(plain(in))
	}
	return in.Raw, nil
}

// Inbox is a step that takes the runs that are queued behind this one, and returns their inputs, oldest first. Their new
// messages become part of this run's transcript, at this place. Those runs end as completed, without an answer of their
// own. A message that no inbox takes becomes the next turn of the thread.
//
// Inbox stops before a run with a parent, an answer to an interrupt, a future start or another agent. If there is no run
// to take, it waits up to d for one, and then returns none.
func Inbox(ctx context.Context, name string, d time.Duration) ([]Input, error) {
	if d < 0 {
		return nil, fmt.Errorf("steps: the inbox %s has the negative duration %v", name, d)
	}
	var until event.Time
	if d > 0 {
		until = roundUp(time.Now().Add(d))
	}
	return performWait[[]Input](ctx, name, func(ctx context.Context, t task, begin record) (record, error) {
		until := t.waitsUntil(until)
		if err := t.beginWait(begin, until); err != nil {
			return record{}, err
		}
		for w := (&wait{message: true}); ; {
			r, err := t.takeInbox(ctx, time.Now().UnixMilli() >= int64(until))
			if r.Step != "" {
				t.outer.execution.activity.ended.Store(w) // the first look does not wait for the waiter
			}
			if w.settle(); err != nil || r.Step != "" {
				return r, err
			}
			w = &wait{until: until, message: true}
			if err := t.park(ctx, w); err != nil {
				return record{}, err
			}
		}
	})
}

// takeInbox takes the queued runs, and stores the step's record in the same append. If there are none, it stores a
// record only if this is the last look. Otherwise the result is empty.
func (t task) takeInbox(ctx context.Context, last bool) (record, error) {
	x := t.outer.execution
	defer x.inboxTurn.take()()
	for refused := []event.Event(nil); ; {
		var inbox client.Inbox
		err := x.writer.ask(func(ctx context.Context) (err error) {
			inbox, err = x.handle.Inbox(ctx)
			return err
		})
		if err == nil {
			err = t.outer.abandoned(ctx)
		}
		if err != nil || len(inbox.Inputs) == 0 && !last {
			return record{}, err
		}
		r := record{Step: t.name(), Value: encode(append([]json.RawMessage{}, inbox.Inputs...)).Raw}
		err = t.store(r, inbox.Events...)
		if !isRejected(err) {
			return r, err
		}
		same := refused != nil && slices.EqualFunc(refused, inbox.Events, func(a, b event.Event) bool { return string(a.Raw) == string(b.Raw) })
		if same || len(inbox.Events) == 0 || !errors.Is(err, event.ErrInvalidEvent) {
			return t.storeWaited(record{Error: errorText(withCode(err))})
		}
		refused = inbox.Events // somebody has cancelled one of the runs
	}
}
