package lease

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// serveOne lets the next run get a host and end.
func (s *stage) serveOne() event.RunID {
	id := s.take(s.enter("h", "", 1))[0]
	s.end(id)
	return id
}

func TestNewTenantGetsTheNextFreeSlot(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"": {Concurrency: 2}})
	for _, id := range []event.RunID{"a:1", "b:1", "a:2", "b:2"} {
		s.offer(id, nil)
	}
	want(t, "at first", s.take(s.enter("h", "", 10)), "a:1", "b:1")
	s.offer("small:1", nil)
	s.end("a:1")
	want(t, "then", s.take(s.enter("h", "", 10)), "small:1")
}

func TestRunThatGetsAHostWithoutAPickUsesATurn(t *testing.T) {
	t.Parallel()
	s := newStage()
	for _, id := range []event.RunID{"a:1", "a:2", "b:1"} {
		s.offer(id, nil)
	}
	s.change("a:1", func(v *command.LeaseView) { v.Epoch, v.State, v.Holder = 1, event.LeaseStateHeld, "h" })
	s.end("a:1")
	want(t, "the next claim", s.take(s.enter("h", "", 1)), "b:1")
}

// Each new run of the known tenant files its only cohort again. That must not cost it its turn.
func TestNewTenantsDoNotKeepAKnownOneWaiting(t *testing.T) {
	t.Parallel()
	s, limited := newStage(), &command.Dispatch{Limit: event.Limit{Key: "k", Max: 1}}
	s.offer("known:first", limited)
	s.serveOne()
	s.offer("ahead:1", nil)
	for n := range recentTurns + 3 {
		s.offer(event.RunID(fmt.Sprint("new", n, ":1")), nil)
		s.offer(event.RunID(fmt.Sprint("known:", n)), limited)
		if s.serveOne() == "known:0" {
			return
		}
	}
	t.Error("the known tenant still waits")
}

func TestTurnsOfIdleAgentsAreForgotten(t *testing.T) {
	t.Parallel()
	s := newStage()
	for n := range 3 * idleAgents {
		s.offer("r", &command.Dispatch{Agent: event.AgentName(fmt.Sprint(n))})
		s.end("r")
	}
	if n := len(s.readyRuns.turns.agents); n > idleAgents {
		t.Errorf("%d agents are known", n)
	}
}
