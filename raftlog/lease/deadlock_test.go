package lease

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

func (s *stage) setSlot(id event.RunID, slot command.SlotState) {
	s.change(id, func(v *command.LeaseView) {
		d := *v.Offer.Dispatch
		d.Slot = slot
		v.Offer.Dispatch = &d
	})
}

// callers are runs that keep their host while they wait for their children. Each makes its calls, waits, and ends.
type callers struct {
	*stage
	t        *rapid.T
	open     map[event.RunID]bool // says whether the run has made its calls
	children map[event.RunID][]event.RunID
}

var callingAgents = []event.AgentName{"a", "b", "c"}

func (c *callers) anyDispatch() command.Dispatch {
	return command.Dispatch{
		Agent:    rapid.SampledFrom(callingAgents).Draw(c.t, "agent"),
		Limit:    rapid.SampledFrom([]event.Limit{{Key: "k", Max: 1}, {}, {Key: "k", Max: 2}, {Key: "l", Max: 1}}).Draw(c.t, "limit"),
		Priority: rapid.SampledFrom([]event.Priority{"", event.PriorityHigh}).Draw(c.t, "priority"),
	}
}

func (c *callers) setAnyConcurrency() {
	all := settings{}
	for _, name := range callingAgents {
		all[name] = event.AgentSettings{Concurrency: rapid.SampledFrom([]int{1, 2, 0}).Draw(c.t, "concurrency")}
	}
	c.set(all)
}

func (c *callers) where(keep func(event.RunID) bool) []event.RunID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.open)), func(id event.RunID) bool { return !keep(id) })
}

func (c *callers) hasHost(id event.RunID) bool { return c.runs[id].State == event.LeaseStateHeld }

func (c *callers) awaitsChild(id event.RunID) bool {
	return slices.ContainsFunc(c.children[id], func(child event.RunID) bool { return !c.runs[child].Ended })
}

// nextSlot returns the slot that the host of a run gets if it asks now.
func (c *callers) nextSlot(id event.RunID) command.SlotState {
	d := c.runs[id].Offer.Dispatch
	taken := c.where(func(other event.RunID) bool {
		v := c.runs[other]
		return v.State.HasSlot() && v.Offer.Dispatch.Limit.Key == d.Limit.Key && v.Offer.Dispatch.Slot == command.SlotTaken
	})
	switch {
	case d.Limited() && c.awaitsChild(id):
		return command.SlotYielded
	case d.Slot != command.SlotTaken && len(taken) >= d.Limit.Max:
		return command.SlotWanted
	}
	return command.SlotTaken
}

func (c *callers) canGoOn(id event.RunID) bool {
	slot := c.runs[id].Offer.Dispatch.Slot
	return c.hasHost(id) && (slot != c.nextSlot(id) || slot == command.SlotTaken && !c.awaitsChild(id))
}

func (c *callers) goOn(id event.RunID) {
	switch slot := c.nextSlot(id); {
	case slot != c.runs[id].Offer.Dispatch.Slot:
		c.setSlot(id, slot)
	case c.open[id] || len(c.runs) > 30:
		c.end(id)
		delete(c.open, id)
	default:
		c.open[id] = true
		for i := range rapid.IntRange(0, 3).Draw(c.t, "calls") {
			child := c.call(id, fmt.Sprint(i), c.anyDispatch())
			c.open[child], c.children[id] = false, append(c.children[id], child)
		}
	}
}

// claim gives each run that can have a host one of its own, so that no suspect waits for another one.
func (c *callers) claim() {
	for _, name := range rapid.Permutation(callingAgents).Draw(c.t, "claims") {
		for {
			c.claims++
			holder := fmt.Sprint("h", c.claims)
			got := c.take(c.Claims().Enter(command.Claim{
				Holder: event.HolderID(holder), Agent: name, Reach: everything, Max: 1, LeaseMs: 3000, Key: command.HashKey("claim", holder),
			}))
			if len(got) == 0 {
				break
			}
			c.setSlot(got[0], command.SlotTaken)
		}
	}
}

func (c *callers) killHost(id event.RunID) {
	if c.change(id, expired); c.runs[id].Offer.Dispatch.Slot != command.SlotTaken {
		c.setSlot(id, command.SlotLeft)
	}
}

// The agents call each other in any way, with any limits. Meanwhile hosts die, and an operator changes the concurrency.
func TestCallsNeverWaitForEverForASlot(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := &callers{newStage(), t, map[event.RunID]bool{}, map[event.RunID][]event.RunID{}}
		c.setAnyConcurrency()
		for i := range rapid.IntRange(1, 6).Draw(t, "runs") {
			id := event.RunID(fmt.Sprint("r", i))
			c.offer(id, new(c.anyDispatch()))
			c.open[id] = false
		}
		for faults := rapid.IntRange(0, 40).Draw(t, "faults"); len(c.open) > 0; {
			c.claim()
			working := c.where(c.canGoOn)
			if len(working) == 0 {
				t.Fatalf("all of these wait: %v", c.open)
			}
			if faults == 0 || rapid.Bool().Draw(t, "calm") {
				c.goOn(rapid.SampledFrom(working).Draw(t, "next"))
				continue
			}
			faults--
			c.killHost(rapid.SampledFrom(c.where(c.hasHost)).Draw(t, "victim"))
			c.setAnyConcurrency()
		}
	})
}

// The last call is for the other agent, so no change of its own wakes the claim that waits.
func TestWaitingClaimEndsADeadlock(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.set(settings{"a": {Concurrency: 1}, "b": {Concurrency: 1}})
	for _, name := range []event.AgentName{"a", "b"} {
		s.offer(event.RunID(name), &command.Dispatch{Agent: name})
		s.take(s.enterFor(name, 1))
	}
	child := s.call("a", "k", command.Dispatch{Agent: "b"})
	waiting := s.enterFor("b", 10)
	if s.pass(100 * time.Millisecond); len(waiting.picks) > 0 {
		t.Fatalf("while the run of b works, the claim gets %v", waiting.picks)
	}
	s.call("b", "k", command.Dispatch{Agent: "a"})
	s.pass(100 * time.Millisecond)
	want(t, "when both wait", s.take(waiting), child)
	want(t, "while that child works", s.take(s.enterFor("a", 10)))
}

// The only slot of the agent belongs to a run that needs the limit of a run whose host has died.
func TestRunThatKeepsAWantedLimitGetsAHost(t *testing.T) {
	t.Parallel()
	limit := event.Limit{Key: "k", Max: 1}
	for name, wait := range map[string]func(*stage){
		"for a child of another agent": func(s *stage) { s.call("caller", "2", command.Dispatch{Agent: "other", Limit: limit}) },
		"for its own place":            func(s *stage) { s.setSlot("caller", command.SlotWanted) },
	} {
		s := newStage()
		s.offer("caller", &command.Dispatch{Limit: limit})
		s.take(s.enter("alive", "", 1))
		s.setSlot("caller", command.SlotYielded)
		s.offer("unwanted", &command.Dispatch{Limit: event.Limit{Key: "another", Max: 1}})
		s.offer("keeper", &command.Dispatch{Limit: limit})
		for _, id := range s.take(s.enter("dead", "", 2)) {
			s.change(id, expired)
		}
		s.set(settings{"": {Concurrency: 1}})
		stranger := s.call("stranger", "1", command.Dispatch{Agent: "other", Limit: limit})
		want(t, "while the caller works", s.take(s.enterFor("", 10)))
		s.end(stranger)

		waiting := s.enterFor("", 10)
		wait(s)
		s.pass(100 * time.Millisecond)
		want(t, "when the caller waits "+name, s.take(waiting), "keeper")
	}
}

// behindSlotHolders returns a stage on which a caller has the only slot, and two runs keep the limit that its child needs.
func behindSlotHolders(level event.Level, child command.Dispatch) *stage {
	s := newStage()
	s.offer("caller", nil)
	s.take(s.enter("alive", "", 1))
	for _, id := range []event.RunID{"first", "second"} {
		s.offer(id, &command.Dispatch{Limit: event.Limit{Key: "k", Max: 2}})
	}
	for _, id := range s.take(s.enter("dead", "", 2)) {
		s.change(id, expired)
	}
	s.configureAt(level, &command.Agents{Named: settings{"": {Concurrency: 1}}})
	s.call("caller", "1", child)
	return s
}

func TestKeepersExceedTheConcurrencyOnlyAsNeeded(t *testing.T) {
	t.Parallel()
	s := behindSlotHolders(event.LevelCurrent, command.Dispatch{Agent: "other", Limit: event.Limit{Key: "k", Max: 3}})
	want(t, "if the limit has a place", s.take(s.enterFor("", 10)))
	s = behindSlotHolders(event.LevelCurrent, command.Dispatch{Agent: "other", Limit: event.Limit{Key: "k", Max: 1}})
	want(t, "if it has none", s.take(s.enterFor("", 10)), "first")
	s.end("first")
	want(t, "if it still has none", s.take(s.enterFor("", 10)), "second")
}

// A pick that the state machine refuses would be written to the log again and again.
func TestPicksFollowTheLevel(t *testing.T) {
	t.Parallel()
	limit := event.Limit{Key: "k", Max: 2}
	s := behindSlotHolders(command.LevelLifetimes-1, command.Dispatch{Limit: limit})
	want(t, "for a child of the same agent", s.take(s.enterFor("", 10)), "first")
	s = behindSlotHolders(command.LevelLifetimes-1, command.Dispatch{Agent: "other", Limit: limit})
	want(t, "for a child of another agent", s.take(s.enterFor("", 10)))
	waiting := s.enterFor("", 10)
	s.configureAt(command.LevelLifetimes, s.Agents())
	want(t, "after the upgrade", s.take(waiting), "first")
}

func TestNewLeaderEndsADeadlock(t *testing.T) {
	t.Parallel()
	s := behindSlotHolders(event.LevelCurrent, command.Dispatch{Agent: "other", Limit: event.Limit{Key: "k", Max: 2}})
	s.Restart(slices.AppendSeq(views(command.LeaseView{Ended: true, Agents: s.Agents(), Level: event.LevelCurrent}), maps.Values(s.runs)))
	want(t, "after the election", s.take(s.enterFor("", 10)), "first")
}
