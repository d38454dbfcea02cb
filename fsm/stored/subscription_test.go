package stored

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func TestSubscriptionRoundTrip(t *testing.T) {
	t.Parallel()
	const id = "sub"
	roundTrip(t, func(t *rapid.T) *Subscription {
		s := &Subscription{
			SID: draw[StreamID](t, "sid"), ID: id, Base: draw[string](t, "base"), CreatedAt: draw[event.Time](t, "created"),
			CreateKey: draw[event.IdempotencyKey](t, "key"), Generation: draw[uint64](t, "generation"), WakeID: draw[string](t, "wake"),
			Trigger: draw[event.StreamName](t, "trigger"), Holder: draw[string](t, "holder"), Deadline: draw[int64](t, "deadline"),
			Failing: draw[bool](t, "failing"), Links: map[event.StreamName]*Link{},
		}
		c := draw[command.SubscriptionConfig](t, "config")
		if len(c.Streams) == 0 {
			c.Streams = nil
		}
		s.SetConfig(c)
		return s
	}, (*Subscription).Encode, func(b []byte) (*Subscription, error) { return decodeSubscription(id, b) })
}

func TestLinkRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *Link {
		return &Link{Explicit: draw[bool](t, "explicit"), Acked: draw[event.Offset](t, "acked")}
	}, (*Link).Encode, decodeLink)
}
