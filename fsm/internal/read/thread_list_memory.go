package read

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The list of threads is sorted by their latest activity. For two kinds of thread, only memory has that position: those with open
// runs, and those that have changed since the last flush. All functions here need the state's lock.
//
// A thread is wanted if its id matches the list's filter, and it comes after the cursor. With l.roots, the threads of child runs
// may be left out.

// threadsInMemory returns the wanted threads of both kinds, at least as many as a page can need.
func (l *threadLister) threadsInMemory(s *state.State) (threads []listedThread, err error) {
	// With hasAllIDs, the read of Badger has put all ids that can match into l.ids. Go through the shorter list.
	if idsAreFewer := l.hasAllIDs && len(l.ids) < len(s.OpenRuns.ByThread); idsAreFewer {
		threads = l.openByIDs(s)
	} else if threads, err = l.openByActivity(s); err != nil {
		return nil, err
	}
	return l.appendChanged(threads, s), nil
}

// openByActivity returns the wanted threads that have open runs, the most recently active first. It stops when it has more than a page.
func (l *threadLister) openByActivity(s *state.State) (threads []listedThread, err error) {
	// Recent has the threads with open runs by their activity, and RecentRoots only those that are no child's.
	skipped, first := 0, s.OpenRuns.Recent.Front()
	if l.roots {
		first = s.OpenRuns.RecentRoots.Front()
	}
	for e := first; e != nil; e = e.Next() {
		t := e.Value.(*stored.OpenThread)
		// The page is full. Threads with the same time are in no order here, so the loop ends only at an earlier time.
		if n := len(threads); n > l.limit && t.At.Time < threads[n-1].at.Time {
			break
		}
		if l.wants(t.At, t.ID) {
			threads = append(threads, openThread(s, t))
		} else if !l.matchesID(t.ID) {
			skipped++
		}
		// Few threads match. The error makes the lister begin again with l.byID, which first collects the matching ids.
		if skipped > maxSkippedThreads && !l.byID {
			return nil, errManySkipped
		}
	}
	return threads, nil
}

// openByIDs returns the threads with open runs: those in Badger by their ids, and those that have changed since.
func (l *threadLister) openByIDs(s *state.State) (threads []listedThread) {
	add := func(id event.ThreadID) {
		if t := s.OpenRuns.ByThread[id]; t != nil && !(l.roots && t.IsChild()) && l.wants(t.At, id) {
			threads = append(threads, openThread(s, t))
		}
	}
	for _, id := range l.ids {
		add(id)
	}
	for _, o := range s.Overlays() {
		for id := range o.Threads {
			add(id)
		}
	}
	return threads
}

func openThread(s *state.State, t *stored.OpenThread) listedThread {
	listed := listedThread{at: t.At, id: t.ID}
	if head, inMemory := s.MemoryThread(t.ID); inMemory {
		listed.runs = head.Live
	}
	for _, r := range t.Runs {
		listed.open = append(listed.open, r.ID)
	}
	return listed
}

// appendChanged appends the wanted threads without open runs that have changed since the last flush.
func (l *threadLister) appendChanged(threads []listedThread, s *state.State) []listedThread {
	seen := make(map[event.ThreadID]bool)
	for _, o := range s.Overlays() { // the newest comes first, and only its version of a thread counts
		var unwantedChildren map[event.ThreadID]bool
		if l.roots {
			unwantedChildren = stored.ChildThreads(o)
		}
		for id, t := range o.Threads {
			if !l.matchesID(id) || seen[id] {
				continue
			}
			seen[id] = true
			hasRuns, hasOpenRuns := t.Live > 0, s.OpenRuns.ByThread[id] != nil
			if unwantedChildren[id] || !hasRuns || hasOpenRuns {
				continue
			}
			if at := (stored.ActiveAt{Time: t.Activity, Thread: stored.FingerprintOf(id)}); l.wants(at, id) {
				threads = append(threads, listedThread{at: at, id: id, runs: t.Live})
			}
		}
	}
	return threads
}

// hasPositionInMemory reports whether the position of a thread in Badger is outdated.
func hasPositionInMemory(s *state.State, id event.ThreadID) bool {
	if s.OpenRuns.ByThread[id] != nil {
		return true
	}
	for _, o := range s.Overlays() {
		if o.Threads[id] != nil {
			return true
		}
	}
	return false
}
