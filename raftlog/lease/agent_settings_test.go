package lease

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
)

type settings = map[event.AgentName]event.AgentSettings

func (s *stage) set(named settings) { s.configure(&command.Agents{Named: named}) }

func (s *stage) configure(a *command.Agents) { s.configureAt(event.LevelCurrent, a) }

func (s *stage) configureAt(level event.Level, a *command.Agents) {
	s.Changed(views(command.LeaseView{Ended: true, Agents: a, Level: level}))
}

func (s *stage) enterFor(agent event.AgentName, most int) *Waiter {
	s.claims++
	return s.Claims().Enter(command.Claim{
		Holder: "h", Agent: agent, Reach: everything, Max: most, LeaseMs: 3000, Key: command.HashKey("claim", fmt.Sprint(s.claims)),
	})
}

// call creates a child, and returns its id.
func (s *stage) call(caller event.RunID, key string, d command.Dispatch) event.RunID {
	d.Caller = caller
	child := event.RunID(childrun.CallOf(key).Thread(event.ThreadID(caller)))
	s.offer(child, &d)
	return child
}

func TestWindowsDoNotCountWhileASettingHoldsRunsBack(t *testing.T) {
	t.Parallel()
	for name, a := range map[string]*command.Agents{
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
		s.change("no window", windowOf(new(int64(0))))
		s.change("given up", func(v *command.LeaseView) { v.State, v.TakeoverMs = event.LeaseStateReleased, new(int64(0)) })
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
	s.offer("paused", &command.Dispatch{Agent: "a"})
	s.offer("other", nil)
	if s.Claims().Unserved(command.ReadyRuns{Agent: "a"}) {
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
	s.change("a:first", func(v *command.LeaseView) { v.LeaseMs = 600_000 })
	s.pass(time.Minute)
	s.end("a:first")
	s.pass(900 * time.Millisecond)
	want(t, "lost within the window", s.lost)
	s.pass(100 * time.Millisecond)
	want(t, "lost after it", s.lost, "b:second")
}

func TestOneChildAtATimeUsesTheSlotOfItsCaller(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"": {Concurrency: 1}})
	s.offer("caller", nil)
	s.offer("older", nil)
	want(t, "at first", s.take(s.enterFor("", 10)), "caller")
	first, second := s.call("caller", "1", command.Dispatch{}), s.call("caller", "2", command.Dispatch{})
	want(t, "after the calls", s.take(s.enterFor("", 10)), first)
	between := s.call(first, "1", command.Dispatch{Agent: "other"})
	want(t, "another agent", s.take(s.enterFor("other", 10)), between)
	deep := s.call(between, "1", command.Dispatch{})
	want(t, "a call back", s.take(s.enterFor("", 10)), deep)
	waiting := s.enterFor("", 10)
	for _, id := range []event.RunID{deep, between, first} {
		s.end(id)
	}
	want(t, "after the first child", s.take(waiting), second)
	s.end(second)
	want(t, "while the caller works", s.take(s.enterFor("", 10)))
}

func TestBacklogs(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"paused": {Paused: true}, "two": {Concurrency: 2}, "": {KeepWaiting: true}})
	for i := range 3 {
		s.offer(event.RunID(fmt.Sprint("p", i)), &command.Dispatch{Agent: "paused"})
		s.offer(event.RunID(fmt.Sprint("t", i)), &command.Dispatch{Agent: "two"})
		s.offer(event.RunID(fmt.Sprint("mine:", i)), nil)
		s.offer(event.RunID(fmt.Sprint("other:", i)), &command.Dispatch{Limit: event.Limit{Key: "k", Max: 2}})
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
