package stored

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func TestHeadRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *Head {
		h := draw[Head](t, "head")
		if d := h.Dispatch; d != nil {
			d.Slot, d.Stop, d.Await.Message = d.Slot%(event.SlotLeft+1), d.Stop%(event.StopExpiry+1), d.Await.Message && !d.Await.Retry
			if d.TakenOver = d.TakenOver || d.Streak != (event.Streak{}); d.Streak == (event.Streak{}) { // these come with a takeover
				d.LateDeaths, d.Owed = 0, 0
			}
			if d.GivenBack.By == "" {
				d.GivenBack = event.GivenBack{}
			}
			d.Priority = rapid.SampledFrom(append([]event.Priority{""}, priorities...)).Draw(t, "priority")
			d.CallerStatus = rapid.SampledFrom([]event.Status{"", event.StatusCompleted, event.StatusLost}).Draw(t, "caller")
			if d.Turn = rapid.SampledFrom([]event.Turn{event.TurnCome, event.TurnQueued, event.TurnSkipped, event.TurnPassed}).Draw(t, "turn"); d.Turn != event.TurnQueued {
				d.NewestAsker = StreamID{}
			}
		}
		if h.Independent = h.Independent && h.Tagged; h.Tagged { // a tagged head has no empty parts
			h.SetDispatch(h.Dispatch.OrZero())
			if OrZero(h.Origin) == (Origin{}) {
				h.Origin = nil
			}
		}
		h.Status = rapid.SampledFrom(Statuses).Draw(t, "status")
		h.Lease = rapid.SampledFrom(leaseStates).Draw(t, "lease")
		h.OpenSeqs, h.Acquired, h.Earlier = nil, nil, nil
		for range rapid.IntRange(0, MaxEarlier).Draw(t, "earlier") {
			h.Earlier = append(h.Earlier, draw[event.EpochHolder](t, "holder"))
		}
		for range rapid.IntRange(0, MaxAcquisitions).Draw(t, "acquisitions") {
			h.Acquired = append(h.Acquired, draw[Acquisition](t, "acquisition"))
		}
		for range rapid.IntRange(0, 5).Draw(t, "open") {
			h.OpenSeqs = append(h.OpenSeqs, draw[uint64](t, "seq"))
		}
		return &h
	}, (*Head).encode, pointed(DecodeHead))
}

func TestSpanRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *event.Span {
		s := draw[event.Span](t, "span")
		return &s
	}, encodeSpan, pointed(decodeSpan))
}
