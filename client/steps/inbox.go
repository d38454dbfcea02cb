package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/internal/jsonmerge"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// A user can send further messages while a run works. Each one becomes a run that is queued in the thread. This file has the
// step with which the working run takes these runs, and so gets their messages.
//
// An inbox can race other steps, such as a sleep. The agent then cancels the loser's context. An inbox that has lost must take
// nothing, or the messages would go unanswered. So the code pauses for settleFor (20 ms) to let that cancel come.

// Input is the RunAgentInput of a run that an [Inbox] has taken.
type Input struct {
	// Messages are all messages of the input. Some clients send the earlier messages of the thread, too.
	Messages []client.Message `json:"messages"`
	// Raw is the whole input.
	Raw json.RawMessage `json:"-"`

	// received is the JSON that was decoded. MarshalJSON compares with it, to find the changes of Messages.
	received string
}

// UnmarshalJSON keeps the input's own bytes in Raw.
func (in *Input) UnmarshalJSON(b []byte) error {
	type plain Input
	*in = Input{Raw: slices.Clone(b), received: string(b)}
	return json.Unmarshal(b, (*plain)(in))
}

// MarshalJSON returns Raw with the changes of Messages, so that the input can be part of a step's result.
func (in Input) MarshalJSON() ([]byte, error) {
	type plain Input
	return jsonmerge.Marshal(plain(in), in.Raw, in.received)
}

// Inbox is a step that takes the runs that are queued behind this one, and returns their inputs, oldest first. Their new
// messages become part of this run's transcript, at this position. Those runs end as completed, without a reply of their
// own. A message that no inbox takes becomes the next turn of the thread.
//
// Inbox stops before a run with a parent, a decision on an interrupt, a future start or another agent. If there is no run
// to take, it waits up to d for one, and then returns none. A negative d counts as 0.
//
// An inbox takes nothing after its context has ended. So if it races other steps, cancel its context as soon as one of
// them has won. If it returns inputs all the same, it has taken them, and the agent must use them.
func Inbox(ctx context.Context, name string, d time.Duration) ([]Input, error) {
	t, err := nextStepCall(ctx, name)
	if err != nil {
		return nil, err
	}
	var until event.Time
	clock := t.outer.execution.clock
	if d > 0 {
		until = clock.after(d)
	}
	return performWait[[]Input](ctx, t, func(ctx context.Context, t stepCall, begin record) (record, error) {
		until := t.waitsUntil(until) // if an earlier host has begun this wait, its time counts
		if err := t.beginWait(begin, until); err != nil {
			return record{}, err
		}
		// Check the inbox. If it is empty, t.park blocks until a message comes or the time is over. Then check again. r.Step is
		// set when takeInbox has stored the step's outcome.
		//
		// The [waitScheduler] wakes parked waits one at a time. w.settle lets it wake the next. In the first
		// round, w is only a placeholder that was never parked, and w.settle does nothing.
		for w := (&wait{message: true}); ; {
			r, err := t.takeInbox(ctx, clock.now().UnixMilli() >= int64(until))
			if r.Step != "" {
				// The scheduler pauses before it wakes a wait of another kind than lastEndedWait, because the two may be in a race.
				// It sets that field only for waits that it wakes itself, so it would miss an inbox whose first check succeeds.
				t.outer.execution.openSteps.lastEndedWait.Store(w)
			}
			w.settle()
			if err != nil || r.Step != "" {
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
// record only if last is true, which means that the time is over. Otherwise it returns the zero record.
func (t stepCall) takeInbox(ctx context.Context, last bool) (record, error) {
	x := t.outer.execution
	// The inboxes of a run take turns, so that two of them do not read the same queued runs.
	defer x.inboxLock.acquire()()
	for rejected := []event.Event(nil); ; {
		var inbox client.Inbox
		err := x.writer.request(func(ctx context.Context) (err error) {
			inbox, err = x.handle.Inbox(ctx)
			return err
		})
		if err == nil {
			err = t.outer.abandoned(ctx) // ctx has ended, or the function around this step has returned
		}
		if err != nil || len(inbox.Inputs) == 0 && !last {
			return record{}, err
		}
		r := record{Step: t.name(), Value: encode(append([]json.RawMessage{}, inbox.Inputs...)).Raw}
		err = t.storeTaken(ctx, r, inbox.Events)
		if !isRejected(err) {
			return r, err
		}
		// The cluster has rejected the append. If the queue has changed since the read, for example by a cancel, read it
		// again. If the same events are rejected twice, or for another reason, the step fails.
		same := rejected != nil && slices.EqualFunc(rejected, inbox.Events, func(a, b event.Event) bool { return string(a.Raw) == string(b.Raw) })
		if same || len(inbox.Events) == 0 || !errors.Is(err, event.ErrInvalidEvent) {
			return t.storeOutcome(failureOf(withCode(err)).ofStep(record{}))
		}
		rejected = inbox.Events
	}
}

// storeTaken stores the record of an inbox with the events that take its runs, unless the inbox has lost a race. Another step
// may just have won, and the agent may be about to cancel ctx. So the inbox first waits a moment for that cancel. It holds the
// writer's lock meanwhile, so that no other step can store a result.
func (t stepCall) storeTaken(ctx context.Context, r record, events []event.Event) error {
	x := t.outer.execution
	return x.storeIf(func() error {
		// The wait is needless if the inbox takes nothing, or if the agent has not made a context that it could cancel.
		if len(events) > 0 && ctx.Done() != x.writer.ctx.Done() {
			_ = sleep.For(ctx, settleFor)
		}
		return cmp.Or(t.outer.stopped(), t.outer.abandoned(ctx))
	}, events, r)
}
