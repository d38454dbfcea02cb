package state

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Each projection of a thread or of a branch begins with the heads of all runs of that thread. Badger needs a lookup for each head,
// which costs more than to continue the projection from its checkpoint. So the heads of a thread are cached together, and each flush
// keeps them up to date.

// ThreadRuns has the heads of a thread's runs, in order of creation. The heads never change.
type ThreadRuns []*stored.Run

// Size returns about how many bytes the heads take.
func (t ThreadRuns) Size() int {
	const headBytes = 768
	size := headBytes * len(t)
	for _, r := range t {
		size += len(r.Metadata)
	}
	return size
}

// set adds or replaces a head in place. A nil head removes the run.
func (t ThreadRuns) set(sid stored.StreamID, r *stored.Run) ThreadRuns {
	at, found := slices.BinarySearchFunc(t, sid, func(r *stored.Run, sid stored.StreamID) int { return slices.Compare(r.SID[:], sid[:]) })
	switch {
	case found && r == nil:
		return slices.Delete(t, at, at+1)
	case found:
		t[at] = r
	case r != nil:
		return slices.Insert(t, at, r)
	}
	return t
}

// OpenThread opens the runs of a thread as they are now. flushed has their heads in the latest view of Badger, and can also have
// changes from the overlays. The caller must hold Mu, and closes the runs.
func (s *State) OpenThread(thread event.ThreadID, flushed ThreadRuns) []*RunRead {
	heads := slices.Clone(flushed)
	// The oldest overlay comes first, so that newer changes win. A nil run was deleted.
	for _, o := range slices.Backward(s.Overlays()) {
		for sid, r := range o.Runs { // in any order
			switch {
			case r == nil:
				heads = heads.set(sid, nil)
			case r.Thread == thread:
				heads = heads.set(sid, new(*r)) // the active overlay's copy can change later
			}
		}
	}
	runs := make([]*RunRead, len(heads))
	for i, r := range heads {
		runs[i] = s.OpenRun(r)
	}
	// A read that pauses for the archive gives up its view of the store. The reads of a thread must do that together.
	PauseTogether(runs...)
	return runs
}

// updateThreadRuns applies to the cached threads the changes that a flush has written to Badger.
func (c *Cache) updateThreadRuns(o *stored.Overlay) {
	updated := make(map[event.ThreadID]ThreadRuns)
	for sid, r := range o.Runs { // in any order
		thread := stored.ThreadOf(o, sid)
		heads, isCached := updated[thread]
		if !isCached {
			heads, isCached = c.ThreadRuns.Get(thread)
			heads = slices.Clone(heads) // a cached value must not change
		}
		if isCached {
			updated[thread] = heads.set(sid, r)
		}
	}
	for thread, heads := range updated {
		c.ThreadRuns.Put(thread, heads, heads.Size())
	}
}
