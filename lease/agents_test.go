package lease

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

type settings = map[event.AgentName]event.AgentSettings

func (s *stage) set(named settings) { s.configure(&event.Agents{Named: named}) }

func (s *stage) configure(a *event.Agents) { s.Changed(views(event.LeaseView{Ended: true, Agents: a})) }

func (s *stage) enterFor(agent event.AgentName, most int) *Waiter {
	s.claims++
	return s.Claims().Enter(event.Claim{
		Holder: "h", Agent: agent, Reach: everything, Max: most, LeaseMs: 3000, Key: event.HashKey("claim", fmt.Sprint(s.claims)),
	})
}

// call creates a child, and returns its id.
func (s *stage) call(caller event.RunID, key string, d event.Dispatch) event.RunID {
	d.Caller = caller
	child := event.RunID(event.CallOf(key).Thread(event.ThreadID(caller)))
	s.offer(child, &d)
	return child
}

func TestWindowsDoNotCountWhileASettingHoldsRunsBack(t *testing.T) {
	t.Parallel()
	for name, a := range map[string]*event.Agents{
		"pause":        {Named: settings{"": {Paused: true}}},
		"pause of all": {Paused: true},
		"keepWaiting":  {Named: settings{"": {KeepWaiting: true}}},
	} {
		s := newStage()
		s.offer("crashed", nil)
		s.offer("no window", nil)
		s.offer("given up", nil)
		s.take(s.enter("h", "", 3))
		s.offer("new", nil)
		s.configure(a)
		s.change("no window", windowOf(window(0)))
		s.change("given up", func(v *event.LeaseView) { v.State, v.TakeoverMs = event.LeaseStateReleased, window(0) })
		if s.pass(time.Minute); !s.Idle() {
			t.Errorf("%s: the lessor counts time", name)
		}
		want(t, name+": lost meanwhile", s.lost)
		s.set(nil)
		s.pass(900 * time.Millisecond)
		want(t, name+": lost at its end", slices.Sorted(slices.Values(s.lost)), "given up", "no window")
		s.pass(100 * time.Millisecond)
		want(t, name+": lost a window later", slices.Sorted(slices.Values(s.lost[2:])), "crashed", "new")
	}
}

func TestPausedAgentGetsNoRuns(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"a": {Paused: true}})
	s.offer("paused", &event.Dispatch{Agent: "a"})
	s.offer("other", nil)
	if s.Claims().Unserved(event.ReadyRuns{Agent: "a"}) {
		t.Error("a host would be woken")
	}
	waiting := s.enterFor("a", 10)
	if len(waiting.picks) > 0 {
		t.Fatalf("the claim gets %v", waiting.picks)
	}
	want(t, "another agent", s.take(s.enterFor("", 10)), "other")
	s.set(nil)
	want(t, "after the pause", s.take(waiting), "paused")
}

func TestWindowDoesNotCountBehindTheConcurrency(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"": {Concurrency: 1}})
	s.offer("a:first", nil)
	s.offer("b:second", nil)
	want(t, "claimed", s.take(s.enter("h", "", 10)), "a:first")
	s.change("a:first", func(v *event.LeaseView) { v.LeaseMs = 600_000 })
	s.pass(time.Minute)
	s.end("a:first")
	s.pass(900 * time.Millisecond)
	want(t, "lost within the window", s.lost)
	s.pass(100 * time.Millisecond)
	want(t, "lost after it", s.lost, "b:second")
}

func TestOneChildAtATimeUsesThePlaceOfItsCaller(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"": {Concurrency: 1}})
	s.offer("caller", nil)
	s.offer("older", nil)
	want(t, "at first", s.take(s.enterFor("", 10)), "caller")
	first, second := s.call("caller", "1", event.Dispatch{}), s.call("caller", "2", event.Dispatch{})
	want(t, "after the calls", s.take(s.enterFor("", 10)), first)
	between := s.call(first, "1", event.Dispatch{Agent: "other"})
	want(t, "another agent", s.take(s.enterFor("other", 10)), between)
	deep := s.call(between, "1", event.Dispatch{})
	want(t, "a call back", s.take(s.enterFor("", 10)), deep)
	waiting := s.enterFor("", 10)
	for _, id := range []event.RunID{deep, between, first} {
		s.end(id)
	}
	want(t, "after the first child", s.take(waiting), second)
	s.end(second)
	want(t, "while the caller works", s.take(s.enterFor("", 10)))
}

// Each run keeps its host while it waits for its children. The agents call each other in any way.
func TestCallsNeverWaitForEverForAPlace(t *testing.T) {
	t.Parallel()
	names := []event.AgentName{"a", "b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		s, all := newStage(), settings{}
		for _, name := range names {
			all[name] = event.AgentSettings{Concurrency: rapid.IntRange(0, 2).Draw(t, "concurrency")}
		}
		s.set(all)
		open, children := map[event.RunID]bool{}, map[event.RunID][]event.RunID{} // open says whether a run has made its calls
		for i := range rapid.IntRange(1, 6).Draw(t, "runs") {
			id := event.RunID(fmt.Sprint("r", i))
			s.offer(id, &event.Dispatch{Agent: rapid.SampledFrom(names).Draw(t, "agent")})
			open[id] = false
		}
		for len(open) > 0 {
			for _, name := range rapid.Permutation(names).Draw(t, "claims") {
				s.take(s.enterFor(name, 10))
			}
			working := slices.DeleteFunc(slices.Sorted(maps.Keys(open)), func(id event.RunID) bool {
				return s.runs[id].State != event.LeaseStateHeld || slices.ContainsFunc(children[id], func(c event.RunID) bool { return !s.runs[c].Ended })
			})
			if len(working) == 0 {
				t.Fatalf("all of these wait: %v", open)
			}
			id := rapid.SampledFrom(working).Draw(t, "next")
			if open[id] || len(s.runs) > 30 {
				s.end(id)
				delete(open, id)
				continue
			}
			open[id] = true
			for i := range rapid.IntRange(0, 3).Draw(t, "calls") {
				child := s.call(id, fmt.Sprint(i), event.Dispatch{Agent: rapid.SampledFrom(names).Draw(t, "agent")})
				open[child], children[id] = false, append(children[id], child)
			}
		}
	})
}

func TestBacklogs(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"paused": {Paused: true}, "two": {Concurrency: 2}, "": {KeepWaiting: true}})
	for i := range 3 {
		s.offer(event.RunID(fmt.Sprint("p", i)), &event.Dispatch{Agent: "paused"})
		s.offer(event.RunID(fmt.Sprint("t", i)), &event.Dispatch{Agent: "two"})
		s.offer(event.RunID(fmt.Sprint("mine:", i)), nil)
		s.offer(event.RunID(fmt.Sprint("other:", i)), &event.Dispatch{Limit: event.Limit{Key: "k", Max: 2}})
	}
	for _, holder := range []event.HolderID{"a", "a", "b"} {
		s.take(s.enter(holder, "mine:", 0))
	}
	all := map[event.AgentName]Backlog{"": {Runs: 5, Unserved: 2, Hosts: 2}, "two": {Runs: 2, Unserved: 2}, "paused": {}}
	if got := s.Claims().Backlogs(); !maps.Equal(got, all) {
		t.Errorf("backlogs: %+v, want %+v", got, all)
	}
	s.pass(3 * time.Second)
	if got := s.Claims().Backlogs()[""]; got != (Backlog{Runs: 5, Unserved: 5}) {
		t.Errorf("after the lease time of the hosts: %+v", got)
	}
}

// The last call is for the other agent, so no change of its own wakes the claim that waits.
func TestWaitingClaimEndsADeadlock(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"a": {Concurrency: 1}, "b": {Concurrency: 1}})
	for _, name := range []event.AgentName{"a", "b"} {
		s.offer(event.RunID(name), &event.Dispatch{Agent: name})
		s.take(s.enterFor(name, 1))
	}
	child := s.call("a", "k", event.Dispatch{Agent: "b"})
	waiting := s.enterFor("b", 10)
	if s.pass(100 * time.Millisecond); len(waiting.picks) > 0 {
		t.Fatalf("while the run of b works, the claim gets %v", waiting.picks)
	}
	s.call("b", "k", event.Dispatch{Agent: "a"})
	s.pass(100 * time.Millisecond)
	want(t, "when both wait", s.take(waiting), child)
	want(t, "while that child works", s.take(s.enterFor("a", 10)))
}
