package lease

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A run has waited for its limit longer than its window. Then a claim picks it, and its host is gone before the claim is applied.
func TestRunThatWaitedForItsLimitIsLostAfterAWithdrawnClaim(t *testing.T) {
	limited := &command.Dispatch{Limit: event.Limit{Key: "k", Max: 1}}
	withSlot := command.LeaseView{
		Run: "placed", Epoch: 1, Holder: "h", State: event.LeaseStateHeld, LeaseMs: 600_000,
		Offer: command.Offer{Thread: "a", Order: 1, Dispatch: limited},
	}
	waiting := command.LeaseView{Run: "waiting", Tail: 1, TakeoverMs: new(int64(1000)), Offer: command.Offer{Thread: "b", Order: 2, Dispatch: limited}}
	l := New()
	l.Changed([]command.LeaseView{withSlot, waiting})
	l.Advance(time.Minute, true)
	if due := l.Due(10); len(due) > 0 {
		t.Fatalf("verdicts while the limit is full: %v", due)
	}

	withSlot.Ended = true
	l.Changed([]command.LeaseView{withSlot})
	claim := command.Claim{Holder: "gone", Reach: []event.Reach{{}}, Max: 1, LeaseMs: 1000, Key: event.IdempotencyKey{1}}
	if picks := l.Claims().Leave(l.Claims().Enter(claim)); len(picks) != 1 {
		t.Fatalf("picks: %v", picks)
	}
	l.Claims().Withdraw(claim.Key)
	l.Advance(time.Minute, true)
	if due, want := l.Due(10), []command.Command{command.ExpireRun{Run: "waiting", Tail: 1}}; !slices.Equal(due, want) {
		t.Errorf("verdicts: %v, want %v", due, want)
	}
}

// BenchmarkManyMaxes lets one run come, get a host and end, while others with the same key wait. Each has another max.
func BenchmarkManyMaxes(b *testing.B) {
	for _, waiting := range []int{1000, 20_000} {
		b.Run(fmt.Sprint(waiting), func(b *testing.B) {
			s := newStage()
			offer := func() {
				s.offer(event.RunID(fmt.Sprint("r", len(s.runs))), &command.Dispatch{Limit: event.Limit{Key: "k", Max: len(s.runs) + 1}})
			}
			for range waiting {
				offer()
			}
			for b.Loop() {
				offer()
				s.end(s.take(s.enter("h", "", 1))[0])
			}
		})
	}
}
