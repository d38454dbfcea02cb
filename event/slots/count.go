package slots

import (
	"iter"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
)

// This file counts the concurrency slots in use. A run can need two kinds: a slot of its agent, and a slot in its own
// [event.Limit], which it shares with the runs that have the same key. limit_deadlock_counts.go counts what concerns the second kind.
//
// A run can call a child run, whose thread is then "below" the caller's thread. A caller that waits for a child keeps its host,
// but lends its agent's slot to one descendant of the same agent. So a caller and one such child use one slot together, and
// a caller and three such children use three.

// Run has the facts about a claimable run that the count of slots needs.
type Run struct {
	Agent  event.AgentName
	Thread event.ThreadID
	// Child says that the run has a caller, which can wait for it.
	Child bool
	// KeepsLimit says that its lease has expired, and it keeps a slot in its [event.Limit] for the next host.
	KeepsLimit bool
	// NeedsLimit says that it needs a slot in its limit before it gets a host.
	NeedsLimit bool
	// Stalled says that it has a host, which waits to get the slot in its limit back.
	Stalled bool
	// Limit is zero if the run has none.
	Limit event.Limit
}

// RunOf describes a run with that thread, dispatch and lease. The dispatch is what the cluster stores to decide which host gets
// the run, and can be nil.
func RunOf(thread event.ThreadID, d *command.Dispatch, lease event.LeaseState) Run {
	if d == nil {
		return Run{Thread: thread}
	}
	// A deferred child (DeferOn) starts only after its caller has ended, so no caller waits for it.
	r := Run{Agent: d.Agent, Thread: thread, Child: d.Caller != "" && d.DeferOn == 0}
	if d.Limited() {
		r.Limit = d.Limit
		// HasSlotWith says whether the run has a slot in its limit. A lapsed lease is one that has expired.
		r.KeepsLimit = lease == event.LeaseStateLapsed && d.HasSlotWith(lease)
		r.NeedsLimit = !d.HasSlotWith(lease)
		r.Stalled = d.SlotWith(lease) == command.SlotWanted
	}
	return r
}

// Callers yields the threads from which the run descends, the nearest first.
func (r Run) Callers() iter.Seq[event.ThreadID] {
	return func(yield func(event.ThreadID) bool) {
		for thread := r.Thread; r.Child && childrun.IsCallThread(thread); {
			if thread = childrun.CallerThread(thread); !yield(thread) {
				return
			}
		}
	}
}

// State says how a run counts.
type State uint8

// The states.
const (
	Absent State = iota // it has ended, or waits for something else than a slot and a host
	Ready               // it waits for a slot or a host
	OnHost              // a host has it
)

// Count has the slots of all agents. The zero value is empty. Only [Count.Move] changes its numbers.
// A [Gate] (gate.go) reads these counts, and the agents' leaves and lenders, to decide which runs may get a slot.
type Count struct {
	// Level is that of the cluster. It selects the rules of a [Gate].
	Level event.Level

	agents map[event.AgentName]*agent
	waits  waits
}

// agent has the counts of one agent.
type agent struct {
	families map[event.ThreadID]family
	used     int                         // slots
	working  map[string]int              // by tenant
	leaves   map[event.ThreadID]struct{} // the threads with a run on a host, and none below them
	lenders  map[event.ThreadID]struct{} // the leaves with a ready run below them, which can use the leaf's slot
}

// family counts the runs of one agent in a thread, and in the threads that descend from it.
type family struct{ onHosts, onHostsBelow, readyBelow int }

// withoutWaitingCaller returns the thread's runs on hosts. If descendants is not 0, one of these runs is taken to wait for them, and does not
// count.
func (f family) withoutWaitingCaller(descendants int) int {
	return f.onHosts - min(1, f.onHosts, descendants)
}

// used is what the thread adds to its agent's slots in use. working is what it adds to [Count.Working].
func (f family) used() int    { return f.withoutWaitingCaller(f.onHostsBelow) }
func (f family) working() int { return f.withoutWaitingCaller(f.onHostsBelow + f.readyBelow) }

// Move records that the state of a run has changed.
func (c *Count) Move(r Run, from, to State) {
	change := func(s State) int { return count(to == s) - count(from == s) }
	onHosts, ready := change(OnHost), change(Ready)
	c.waits.move(r, onHosts, ready)
	// The counts of an agent depend only on runs on hosts, and on ready children.
	if onHosts == 0 && (ready == 0 || !r.Child) {
		return
	}
	a := c.agents[r.Agent]
	if a == nil {
		a = &agent{
			families: make(map[event.ThreadID]family), working: make(map[string]int),
			leaves: make(map[event.ThreadID]struct{}), lenders: make(map[event.ThreadID]struct{}),
		}
		if c.agents == nil {
			c.agents = make(map[event.AgentName]*agent)
		}
		c.agents[r.Agent] = a
	}
	a.add(r.Thread, family{onHosts: onHosts})
	for caller := range r.Callers() {
		a.add(caller, family{onHostsBelow: onHosts, readyBelow: ready})
	}
	if len(a.families) == 0 {
		delete(c.agents, r.Agent)
	}
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (a *agent) add(thread event.ThreadID, more family) {
	was := a.families[thread]
	f := family{was.onHosts + more.onHosts, was.onHostsBelow + more.onHostsBelow, was.readyBelow + more.readyBelow}
	a.used += f.used() - was.used()
	increase(a.working, event.Tenant(thread), f.working()-was.working())
	leaf := f.onHosts > 0 && f.onHostsBelow == 0
	setOrDelete(a.families, thread, f, f != family{})
	setOrDelete(a.leaves, thread, struct{}{}, leaf)
	setOrDelete(a.lenders, thread, struct{}{}, leaf && f.readyBelow > 0)
}

func increase[K comparable](m map[K]int, key K, by int) {
	sum := m[key] + by
	setOrDelete(m, key, sum, sum != 0)
}

// setOrDelete sets a key if it is wanted, and deletes it otherwise.
func setOrDelete[K comparable, V any](m map[K]V, key K, value V, wanted bool) {
	if wanted {
		m[key] = value
	} else {
		delete(m, key)
	}
}

var noRuns agent

func (c *Count) of(name event.AgentName) *agent {
	if a := c.agents[name]; a != nil {
		return a
	}
	return &noRuns
}

// Working returns how many runs of a tenant an agent has on hosts. A caller does not count while a descendant with the same
// agent has a host or is ready. Otherwise a tenant would wait behind all others for the child that lets its caller go on.
func (c *Count) Working(name event.AgentName, tenant string) int { return c.of(name).working[tenant] }
