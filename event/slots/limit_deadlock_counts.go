package slots

import "github.com/runlog/runlog/event"

// This file has the counts with which [Gate.Unblocks] finds one kind of deadlock. For example, a caller has the only slot of its
// agent, and waits for a child. The child needs a slot in a limit ([event.Limit]). That slot is kept by a third run, whose host
// has died. The third run cannot get a new host, because the caller has the agent's slot.
//
// A run is ready while it waits for a slot or a host. It is stalled if it has a host, but waits to get its slot in a limit back.
// The thread of a child is "below" the thread of its caller, and below that of the caller's caller.

// waits counts, over all agents, the reasons for which a run on a host can be waiting: it has a ready descendant, or it or a
// descendant is stalled. The zero value is empty.
type waits struct {
	threads map[event.ThreadID]int         // the ready children below each thread, and the stalled runs in it or below it
	wanted  map[event.LimitKey]map[int]int // how many of those runs need a slot in each limit, by their Limit.Max
	kept    map[event.LimitKey]int         // the ready runs that keep a slot in each limit for their next host
}

// move records that the state of a run has changed. onHosts is 1 if the run has got a host, -1 if it has left one, and otherwise
// 0. ready says in the same way whether the run has become ready, or is no longer ready.
func (w *waits) move(r Run, onHosts, ready int) {
	if w.threads == nil {
		*w = waits{make(map[event.ThreadID]int), make(map[event.LimitKey]map[int]int), make(map[event.LimitKey]int)}
	}
	if r.KeepsLimit {
		increase(w.kept, r.Limit.In(r.Thread), ready)
	}
	if r.Stalled {
		increase(w.threads, r.Thread, onHosts)
		w.add(r, onHosts)
	} else if r.Child {
		w.add(r, ready)
	}
}

// add counts a stalled run or a ready child as a reason for all its callers to wait, and as a run that wants a slot in its limit,
// if it does. A negative delta takes that back.
func (w *waits) add(r Run, delta int) {
	for caller := range r.Callers() {
		increase(w.threads, caller, delta)
	}
	if !r.NeedsLimit && !r.Stalled {
		return
	}
	key := r.Limit.In(r.Thread)
	byMax := w.wanted[key]
	if byMax == nil {
		byMax = make(map[int]int)
	}
	increase(byMax, r.Limit.Max, delta)
	setOrDelete(w.wanted, key, byMax, len(byMax) > 0)
}

// blocked reports whether a run wants a slot in a limit whose slots are all kept by ready runs.
func (w *waits) blocked(key event.LimitKey) bool {
	for slots := range w.wanted[key] {
		if w.kept[key] >= slots {
			return true
		}
	}
	return false
}

// allCanBeWaiting reports whether each of these threads has a reason for its run to wait.
func (w *waits) allCanBeWaiting(threads map[event.ThreadID]struct{}) bool {
	for thread := range threads {
		if w.threads[thread] == 0 {
			return false
		}
	}
	return true
}
