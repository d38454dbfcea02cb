package stored

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
)

// limits has the open runs with a limit, by its key. It follows from their heads.
type limits map[event.LimitKey]*limitGroup

// limitGroup has the runs with one key. Runs that still wait for their thread or for a time are not in it.
type limitGroup struct {
	placed  int                // runs with a place: their lease is held or has expired
	waiting map[int][]*OpenRun // the others by their Max, in order of creation
}

func bySID(a, b *OpenRun) int { return cmp.Compare(a.SID.Order(), b.SID.Order()) }

func (l limits) add(e *OpenRun) {
	if !e.dispatch.Limited() || e.dispatch.Deferred() {
		return
	}
	limit := e.dispatch.Limit
	g := l[limit.In(e.thread.ID)]
	if g == nil {
		g = &limitGroup{waiting: make(map[int][]*OpenRun)}
		l[limit.In(e.thread.ID)] = g
	}
	if e.lease.Placed() {
		g.placed++
		return
	}
	at, _ := slices.BinarySearchFunc(g.waiting[limit.Max], e, bySID)
	g.waiting[limit.Max] = slices.Insert(g.waiting[limit.Max], at, e)
}

func (l limits) remove(e *OpenRun) {
	if !e.dispatch.Limited() || e.dispatch.Deferred() {
		return
	}
	limit := e.dispatch.Limit
	g := l[limit.In(e.thread.ID)]
	switch list := g.waiting[limit.Max]; {
	case e.lease.Placed():
		g.placed--
	case len(list) == 1:
		delete(g.waiting, limit.Max)
	default: // The oldest runs leave first, so moving the older ones costs least.
		at, _ := slices.BinarySearchFunc(list, e, bySID)
		copy(list[1:], list[:at])
		list[0] = nil
		g.waiting[limit.Max] = list[1:]
	}
	if g.placed == 0 && len(g.waiting) == 0 {
		delete(l, limit.In(e.thread.ID))
	}
}

// Reached reports whether a limit has no place for one more run of that thread.
func (o *OpenRuns) Reached(thread event.ThreadID, limit event.Limit) bool {
	g := o.limits[limit.In(thread)]
	return g != nil && g.placed >= limit.Max
}

// ShowLimit corrects the view of a run that seems ready, if its limit is reached. v can be nil.
func (o *OpenRuns) ShowLimit(v *event.Run) {
	if MayBeLimited(v) && o.Reached(v.ThreadID, *v.Limit) {
		v.Wait.For = event.WaitLimit
	}
}

// MayBeLimited reports whether [OpenRuns.ShowLimit] can change a view.
func MayBeLimited(v *event.Run) bool {
	return v != nil && v.Limit != nil && v.Wait != nil && v.Wait.For == event.WaitHost && (v.Lease == nil || !v.Lease.State.Placed())
}

// LastFitting returns the waiting run that gets the last free place of a key, if places go to the oldest runs. It is nil
// if there is no free place, or if there are more places than runs.
func (o *OpenRuns) LastFitting(key event.LimitKey) (last *OpenRun) {
	g := o.limits[key]
	if g == nil {
		return nil
	}
	for most, list := range g.waiting { // in any order: the oldest wins
		if free := most - g.placed; free > 0 && free <= len(list) && (last == nil || bySID(list[free-1], last) < 0) {
			last = list[free-1]
		}
	}
	return last
}
