package places

import "github.com/runlog/runlog/event"

// waits counts what can keep a run waiting on its host, over all agents. The zero value is empty.
type waits struct {
	threads map[event.ThreadID]int         // the ready children below each thread, and the stalled runs in it or below it
	wanted  map[event.LimitKey]map[int]int // those of them that need a slot in a limit, by their max
	kept    map[event.LimitKey]int         // the ready runs that keep a slot in a limit
}

// move records by how much a run changes the numbers of runs on hosts and of ready runs.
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

func (w *waits) add(r Run, n int) {
	for caller := range r.Callers() {
		increase(w.threads, caller, n)
	}
	if !r.NeedsLimit && !r.Stalled {
		return
	}
	key := r.Limit.In(r.Thread)
	byMax := w.wanted[key]
	if byMax == nil {
		byMax = make(map[int]int)
	}
	increase(byMax, r.Limit.Max, n)
	setOrDelete(w.wanted, key, byMax, len(byMax) > 0)
}

// blocked reports whether a run wants a slot in a limit whose slots are all kept by ready runs.
func (w *waits) blocked(key event.LimitKey) bool {
	for most := range w.wanted[key] {
		if w.kept[key] >= most {
			return true
		}
	}
	return false
}

// inAll reports whether the run of each of these threads can be waiting.
func (w *waits) inAll(threads map[event.ThreadID]struct{}) bool {
	for thread := range threads {
		if w.threads[thread] == 0 {
			return false
		}
	}
	return true
}
