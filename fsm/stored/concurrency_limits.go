package stored

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A run can have a concurrency limit: a key, and the most runs with that key that may have a host. Each of those uses a slot.
// This file counts the used slots of each key, and orders the runs that wait for one. Each run brings its own maximum, Max, so
// runs with the same key can have different ones.
//
// A run with a host has its slot (SlotTaken), has yielded it while it waits for its children
// (SlotYielded), or waits to get it back (SlotWanted). HasSlotWith reports whether a run with that lease is in one of these states.

// limits has the open runs with a limit, by its key. It is derived from their heads, and is only in memory.
type limits map[event.LimitKey]*limitGroup

// limitGroup has the runs with one key. Runs that still wait for something else are not in it.
type limitGroup struct {
	hosted  [command.SlotWanted + 1]int // the runs whose lease is held or has expired, by the state of their slot
	waiting map[int][]*OpenRun          // the others by their Max, in order of creation
	// filling lets LastFitting avoid a search through all values of Max. filling[n] has each Max whose waiting runs are enough to
	// fill the free slots while n slots are used. For example, with two waiting runs of Max 5, filling[3] and filling[4] contain 5.
	filling map[int][]int
}

// usedSlots returns how many slots no waiting run can get.
func (g *limitGroup) usedSlots() int {
	return g.hosted[command.SlotTaken] + g.hosted[command.SlotWanted]
}

func bySID(a, b *OpenRun) int { return cmp.Compare(a.SID.Order(), b.SID.Order()) }

func (l limits) add(e *OpenRun) {
	// Deferred means that the run still waits for something else, such as a time or its thread.
	if !e.dispatch.Limited() || e.dispatch.Deferred() {
		return
	}
	limit := e.dispatch.Limit
	// Limit.In joins the limit's key with the tenant of the thread, so tenants do not share slots.
	g := l[limit.In(e.thread.ID)]
	if g == nil {
		g = &limitGroup{waiting: make(map[int][]*OpenRun), filling: make(map[int][]int)}
		l[limit.In(e.thread.ID)] = g
	}
	if e.dispatch.HasSlotWith(e.lease) {
		g.hosted[e.dispatch.SlotWith(e.lease)]++
		return
	}
	at, _ := slices.BinarySearchFunc(g.waiting[limit.Max], e, bySID)
	g.waiting[limit.Max] = slices.Insert(g.waiting[limit.Max], at, e)
	// With this run, the list is just long enough to fill the free slots when that many are used: see limitGroup.filling.
	if used := limit.Max - len(g.waiting[limit.Max]); used >= 0 {
		g.filling[used] = append(g.filling[used], limit.Max)
	}
}

func (l limits) remove(e *OpenRun) {
	if !e.dispatch.Limited() || e.dispatch.Deferred() {
		return
	}
	limit := e.dispatch.Limit
	g := l[limit.In(e.thread.ID)]
	if e.dispatch.HasSlotWith(e.lease) {
		g.hosted[e.dispatch.SlotWith(e.lease)]--
	} else {
		g.removeWaiting(e, limit.Max)
	}
	if g.usedSlots() == 0 && g.hosted[command.SlotYielded] == 0 && len(g.waiting) == 0 {
		delete(l, limit.In(e.thread.ID))
	}
}

func (g *limitGroup) removeWaiting(e *OpenRun, runMax int) {
	list := g.waiting[runMax]
	// With one run less, the list is too short for the entry of filling that its last run has added.
	used := runMax - len(list)
	if others := slices.DeleteFunc(g.filling[used], func(m int) bool { return m == runMax }); len(others) > 0 {
		g.filling[used] = others
	} else {
		delete(g.filling, used)
	}
	if len(list) == 1 {
		delete(g.waiting, runMax)
		return
	}
	at, _ := slices.BinarySearchFunc(list, e, bySID)
	// Close the gap from the front. Usually the oldest run leaves, and then nothing has to move.
	copy(list[1:], list[:at])
	list[0] = nil
	g.waiting[runMax] = list[1:]
}

// Reached reports whether a limit has no slot for one more run of that thread.
func (o *OpenRuns) Reached(thread event.ThreadID, limit event.Limit) bool {
	g := o.limits[limit.In(thread)]
	return g != nil && g.usedSlots() >= limit.Max
}

// SlotAfterYield decides whether a run that has given up its slot gets it back now, or must wait for it.
func (o *OpenRuns) SlotAfterYield(r *Run) command.SlotState {
	limit := r.Dispatch.Limit
	// The run has a slot already, or one is free. Unlike in usedSlots, the runs that want theirs back do not count here.
	if r.Dispatch.SlotWith(r.Lease) == command.SlotTaken || o.limits[limit.In(r.Thread)].hosted[command.SlotTaken] < limit.Max {
		return command.SlotTaken
	}
	return command.SlotWanted
}

// ShowLimit corrects the view of a run that seems ready, if its limit is reached. v can be nil.
func (o *OpenRuns) ShowLimit(v *event.Run) {
	if MayBeLimited(v) && o.Reached(v.ThreadID, *v.Limit) && !o.keepsSlot(v) {
		v.Wait.For = event.WaitLimit
	}
}

// MayBeLimited reports whether [OpenRuns.ShowLimit] can change a view.
func MayBeLimited(v *event.Run) bool {
	return v != nil && v.Limit != nil && v.Wait != nil && v.Wait.For == event.WaitHost
}

// keepsSlot reports whether a run has a slot for its next host. An expired lease keeps its slot, unless the run had given it up.
// The view does not show that, so the open run is checked.
func (o *OpenRuns) keepsSlot(v *event.Run) bool {
	return v.Lease != nil && v.Lease.State.HasSlot() && !slices.ContainsFunc(o.InThread(v.ThreadID), func(e *OpenRun) bool {
		return e.ID == v.RunID && !e.dispatch.HasSlotWith(e.lease)
	})
}

// LastFitting returns the waiting run that gets the last free slot of a key, if slots go to the oldest runs. It is nil
// if there is no free slot, or if there are more slots than runs.
func (o *OpenRuns) LastFitting(key event.LimitKey) (last *OpenRun) {
	g := o.limits[key]
	if g == nil {
		return nil
	}
	for _, runMax := range g.filling[g.usedSlots()] { // in any order: the oldest wins
		// runMax-usedSlots slots are free for the runs with this Max. e is the run that gets the last of them.
		if e := g.waiting[runMax][runMax-g.usedSlots()-1]; last == nil || bySID(e, last) < 0 {
			last = e
		}
	}
	return last
}
