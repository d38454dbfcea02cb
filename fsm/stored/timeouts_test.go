package stored

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func TestTimeoutsKnowWhatIsDue(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		timeouts, want := newOpenRuns().Timeouts, map[StreamID]event.Time{}
		for range rapid.IntRange(0, 60).Draw(t, "changes") {
			r := &Run{Status: event.StatusRunning, SID: NewStreamID(1, rapid.IntRange(0, 20).Draw(t, "run"))}
			want[r.SID] = event.Time(rapid.IntRange(0, 9).Draw(t, "deadline"))
			r.ChangeDispatch(func(d *command.Dispatch) { d.Timeout = command.Timeout{Ms: 1, At: want[r.SID]} })
			timeouts.update(r)
		}
		now := event.Time(rapid.IntRange(0, 9).Draw(t, "now"))
		due := timeouts.Due(now, 100)
		for sid, at := range want {
			if slices.Contains(due, sid) != (at != 0 && at <= now) {
				t.Fatalf("at %d, %v are due, and %s has the deadline %d", now, due, sid, at)
			}
		}
		if few := timeouts.Due(now, 2); len(few) != min(2, len(due)) {
			t.Fatalf("a limit of 2 gives %d of %d runs", len(few), len(due))
		}
	})
}

func TestHeadKeepsItsEnding(t *testing.T) {
	t.Parallel()
	for _, origin := range []*Origin{nil, {First: "first"}} {
		r := &Run{ID: "r", Status: event.StatusWaiting, Origin: origin, Dispatch: &command.Dispatch{Await: command.Await{Caller: true},
			Timeout: command.Timeout{Ms: 1, At: 2}, CallTimeout: command.Timeout{Ms: 3, At: 4}, Stop: event.StopExpiry, Work: "w", Interrupted: true, ExpiresAt: 5,
			DeferOn: event.EveryEnd, CallerStatus: event.StatusLost, Cleanups: 6, Forced: true}}
		if got, err := DecodeHead(r.EncodeHead()); err != nil || !reflect.DeepEqual(got, r.Head) {
			t.Errorf("the head has become %+v with %+v: %v", got, got.Dispatch, err)
		}
	}
}
