package lease

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// enterAs begins a claim of one process. All of them have the same name as holders.
func (s *stage) enterAs(instance, prefix string, most int) *Waiter {
	s.claims++
	return s.Claims().Enter(command.Claim{
		Holder: "h", Instance: command.InstanceOf(instance), Reach: []event.Reach{{Threads: prefix}}, Max: most, LeaseMs: 3000,
		Key: command.HashKey("claim", fmt.Sprint(s.claims)),
	})
}

// givenBack returns a stage on which the instance "old" has given the run "r" back, and claims again.
func givenBack(t *testing.T) (*stage, *Waiter) {
	t.Parallel()
	s := newStage()
	s.offer("r", nil)
	want(t, "the first claim", s.take(s.enterAs("old", "", 1)), "r")
	s.change("r", func(v *command.LeaseView) {
		back := command.GivenBack{}.After(&command.GiveBack{Epoch: v.Epoch, Instance: command.InstanceOf("old")}, 0)
		v.State, v.TakeoverMs, v.Offer.Dispatch = event.LeaseStateReleased, new(int64(60_000)), &command.Dispatch{GivenBack: back}
	})
	return s, s.enterAs("old", "", 1)
}

func TestARunThatWasGivenBackWaitsForABusyHost(t *testing.T) {
	s, old := givenBack(t)
	busy := s.enterAs("new", "", 0)
	s.pass(2 * time.Minute)
	s.offer("other", nil)
	want(t, "the old host", s.take(old), "other")
	s.take(busy)
	want(t, "the new host", s.take(s.enterAs("new", "", 1)), "r")
	want(t, "failed", s.diverged)
}

func TestARunThatWasGivenBackFailsWithoutAnotherHost(t *testing.T) {
	s, _ := givenBack(t)
	s.enterAs("of another tenant", "x", 1)
	s.take(s.enterAs("dead", "", 0))
	s.pass(2500 * time.Millisecond)
	want(t, "while the other host can be alive", s.diverged)
	s.pass(2 * time.Second)
	want(t, "after that", s.diverged, "r")
	if s.pass(5 * time.Second); !s.Idle() {
		t.Error("the lessor does not rest")
	}
}

func TestARunThatWasGivenBackFailsAfterARollback(t *testing.T) {
	s, old := givenBack(t)
	want(t, "the new host", s.take(s.enterAs("new", "", 1)), "r")
	s.pass(5 * time.Second) // the new host is gone
	want(t, "the old host", s.take(old))
	want(t, "failed", s.diverged, "r")
}

func TestARunThatAnotherHostHasFollowedOutlastsAGapWithoutHosts(t *testing.T) {
	s, old := givenBack(t)
	s.take(old)
	s.pass(500 * time.Millisecond)
	want(t, "the new host", s.take(s.enterAs("new", "", 1)), "r")
	s.pass(30 * time.Second)
	want(t, "the next host", s.take(s.enterAs("newer", "", 1)), "r")
}

func TestARunThatWasGivenBackOutlastsAPauseAndAnElection(t *testing.T) {
	s, _ := givenBack(t)
	s.Changed([]command.LeaseView{{Ended: true, Agents: &command.Agents{Paused: true}}})
	s.pass(time.Minute)
	want(t, "in the pause", s.diverged)
	s.Restart(slices.Collect(maps.Values(s.runs)))
	old := s.enterAs("old", "", 1)
	s.pass(2500 * time.Millisecond)
	want(t, "while hosts look for the leader", s.diverged)
	s.pass(time.Second)
	want(t, "the old host", s.take(old))
	want(t, "after a lease time", s.diverged, "r")
}
