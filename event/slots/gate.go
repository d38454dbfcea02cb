package slots

import (
	"maps"
	"math"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// An agent's concurrency is the number of its slots, and a run needs a slot to get a host. A caller keeps its slot while it waits
// for a child. With a concurrency of 1, a child of the same agent would then never start. So the caller lends its slot to that
// child, and is called a lender. deadlock.go has the cases in which that is not enough.

// Gate decides with the settings of agents which runs get a slot. It caches its findings, so it is valid only until its [Count]
// changes, and only one goroutine can use it.
type Gate struct {
	count    *Count
	settings *command.Agents

	deadlock      []event.AgentName        // cached by [Gate.Deadlock]
	knowsDeadlock bool                     // deadlock is valid, even if it is empty
	allWait       map[event.AgentName]bool // cached by [Gate.allCanBeWaiting]
}

// Gate returns the decisions under those settings, which can be nil.
func (c *Count) Gate(settings *command.Agents) *Gate { return &Gate{count: c, settings: settings} }

// Admits reports whether a ready run may get a host. It needs a free slot, with three exceptions. Two are explained below.
// The third, [Gate.Unblocks], is for a run that blocks others while all users of its agent's slots can be waiting.
func (g *Gate) Admits(r Run) bool {
	free := g.Free(r.Agent)
	return free > 0 || free == 0 && g.takesLentSlot(r) || g.borrowsFromAncestor(r) || g.Unblocks(r)
}

// Free returns how many slots of an agent any run can get. It is negative if the agent has too many runs on hosts.
func (g *Gate) Free(name event.AgentName) int {
	if most := g.settings.Of(name).Concurrency; most > 0 {
		return most - g.count.of(name).used
	}
	return math.MaxInt
}

// takesLentSlot reports whether r may take a slot that a caller lends to another run. Besides its agent's slot, a run can need one
// in its own [event.Limit]. If r's host has died, r still keeps that one (KeepsLimit). The lender's child may need it, and could
// then not start before r has ended. So r may go first.
func (g *Gate) takesLentSlot(r Run) bool {
	return r.KeepsLimit && len(g.count.of(r.Agent).lenders) > 0
}

// borrowsFromAncestor reports whether r may use the slot of a run from which it descends. That run must be a lender of the same
// agent, or have a slot of an agent that is in a [Gate.Deadlock] with r's. Lenders and callers are named by their threads.
func (g *Gate) borrowsFromAncestor(r Run) bool {
	lenders := g.count.of(r.Agent).lenders
	for caller := range r.Callers() {
		if _, lends := lenders[caller]; lends {
			return true
		}
		for _, other := range g.deadlockOf(r.Agent) {
			if _, hasSlot := g.count.slotUsers(other)[caller]; hasSlot {
				return true
			}
		}
	}
	return false
}

// Lenders returns the threads whose descendants can get a host although the agent has no free slot, in any order.
func (g *Gate) Lenders(name event.AgentName) []event.ThreadID {
	lenders := slices.Collect(maps.Keys(g.count.of(name).lenders))
	for _, other := range g.deadlockOf(name) {
		for thread := range g.count.slotUsers(other) {
			if g.count.hasReadyDescendant(thread, name) {
				lenders = append(lenders, thread)
			}
		}
	}
	return lenders
}

// slotUsers returns the threads whose runs use the slots of an agent: they have a host, and no descendant of that agent has one.
func (c *Count) slotUsers(name event.AgentName) map[event.ThreadID]struct{} { return c.of(name).leaves }

// hasReadyDescendant reports whether a ready run of an agent descends from a thread.
func (c *Count) hasReadyDescendant(thread event.ThreadID, name event.AgentName) bool {
	return c.of(name).families[thread].readyBelow > 0
}
