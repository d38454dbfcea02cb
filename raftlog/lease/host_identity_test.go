package lease

import (
	"maps"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func loneSuspects(ids ...event.RunID) *stage {
	s := newStage()
	for _, id := range ids {
		s.offer(id, &command.Dispatch{TakenOver: true, Deaths: 2, AtOnce: 1})
	}
	return s
}

func TestHostsOfTwoTenantsCanHaveOneName(t *testing.T) {
	t.Parallel()
	for name, between := range map[string]func(*stage){
		"one leader":   func(*stage) {},
		"a new leader": func(s *stage) { s.Restart(slices.Collect(maps.Values(s.runs))) },
	} {
		t.Run(name, func(t *testing.T) {
			s := loneSuspects("beta:1", "beta:2", "acme:1")
			want(t, "beta", s.take(s.enter("agent-0", "beta:", 10)), "beta:1")
			between(s)
			want(t, "acme", s.take(s.enter("agent-0", "acme:", 10)), "acme:1")
			want(t, "beta, beside its suspect", s.take(s.enter("agent-0", "beta:", 10)))
			s.change("acme:1", expired)
			want(t, "acme, after a death", s.take(s.enter("agent-0", "acme:", 10)), "acme:1")
			if strikes := s.runs["acme:1"].Offer.Dispatch.Strikes; strikes != 1 {
				t.Errorf("the only run of the dead host has %d strikes", strikes)
			}
			if hosts := s.Claims().Backlogs()[""].Hosts; hosts != 2 {
				t.Errorf("%d hosts", hosts)
			}
		})
	}
}

func TestSharedHostKeepsTheSuspectsOfAllTenantsApart(t *testing.T) {
	t.Parallel()
	for _, reach := range [][]event.Reach{everything, {{Threads: "acme:"}, {Threads: "beta:"}}} {
		s := loneSuspects("beta:1", "acme:1")
		claim := command.Claim{Holder: "h", Reach: reach, Max: 10, LeaseMs: 3000, Key: event.IdempotencyKey{1}}
		want(t, "the first claim", s.take(s.Claims().Enter(claim)), "beta:1")
		claim.Key[0]++
		want(t, "the second claim", s.take(s.Claims().Enter(claim)))
	}
}

func TestRunWithoutAPickDiesWithTheHostOfItsTenant(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.offer("acme:picked", nil)
	s.take(s.enter("h", "acme:", 1))
	s.offer("acme:new", nil)
	s.change("acme:new", func(v *command.LeaseView) { v.Epoch, v.State, v.Holder = 1, event.LeaseStateHeld, "h" })
	s.change("acme:new", expired)
	if picks := s.Claims().Leave(s.enter("next", "acme:", 1)); len(picks) != 1 || picks[0].Company != 2 {
		t.Errorf("picks: %+v", picks)
	}
}
