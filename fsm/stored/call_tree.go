package stored

import (
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
)

// A run can "call" a child run. Each call has its own thread, whose id is that of the caller's thread with a suffix. So the calls
// form a tree of threads. This file tracks that tree, and the deferred children, which start only after their caller has ended.
// A child is "interrupted" if it has ended with an interrupt that is still pending.
//
// In the dispatch of a deferred child, Await.Caller is set while it waits for its caller's end, and DeferOn has the statuses that
// start it. Such children clean up after their callers, so they are also called "cleanups".

// LiveCalls is the tree of the calls in which something can still happen. A call is live if its child is open or has a pending
// interrupt, or if a call below it is live. With this tree, a cancel finds its descendants without reading ended children.
// It is derived from the heads of runs, and is only in memory.
type LiveCalls struct {
	// below[caller][call] is the number of open or interrupted children in the thread call and in all calls below it.
	below       map[event.ThreadID]map[event.ThreadID]int
	interrupted map[event.ThreadID][]StreamID // the askers of each thread, in order of creation
}

// Below returns the threads of the live calls from a thread, sorted.
func (l *LiveCalls) Below(thread event.ThreadID) []event.ThreadID {
	if len(l.below[thread]) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(l.below[thread]))
}

// InterruptedRuns returns the runs of a call's thread that have pending interrupts. The result is never changed in place.
func (l *LiveCalls) InterruptedRuns(thread event.ThreadID) []StreamID { return l.interrupted[thread] }

// count adds by to the number of live children in a call's thread, and in all calls above it.
func (l *LiveCalls) count(thread event.ThreadID, by int) {
	for ; childrun.IsCallThread(thread); thread = childrun.CallerThread(thread) {
		caller := childrun.CallerThread(thread)
		calls := l.below[caller]
		if calls == nil {
			calls = make(map[event.ThreadID]int)
			l.below[caller] = calls
		}
		if calls[thread] += by; calls[thread] == 0 {
			delete(calls, thread)
		}
		if len(calls) == 0 {
			delete(l.below, caller)
		}
	}
}

// setInterrupted adds r to the askers of its thread, or removes it. The list is copied, because callers can still use the old one.
func (l *LiveCalls) setInterrupted(r *Run, pending bool) {
	list := l.interrupted[r.Thread]
	at, listed := slices.BinarySearchFunc(list, r.SID, func(a, b StreamID) int { return slices.Compare(a[:], b[:]) })
	switch {
	case pending && !listed:
		l.interrupted[r.Thread] = slices.Insert(slices.Clone(list), at, r.SID)
		l.count(r.Thread, +1)
	case !pending && listed:
		if l.interrupted[r.Thread] = slices.Delete(slices.Clone(list), at, at+1); len(list) == 1 {
			delete(l.interrupted, r.Thread)
		}
		l.count(r.Thread, -1)
	}
}

// ChangeInterrupted records an ended child whose pending interrupts or whose deadline have changed.
func (o *OpenRuns) ChangeInterrupted(r *Run) {
	o.Calls.setInterrupted(r, r.Interrupted())
	o.Timeouts.update(r)
}

// ForgetInterrupted removes a deleted run from the children with pending interrupts.
func (o *OpenRuns) ForgetInterrupted(r *Run) {
	o.Calls.setInterrupted(r, false)
	o.Timeouts.forget(r.SID)
}

// CountDeferred returns the number of the children that wait for a caller's end, and the bytes of their records.
func (o *OpenRuns) CountDeferred(caller event.RunID) (children int, bytes uint64) {
	for e := range o.called[caller] {
		if e.dispatch.Await.Caller {
			children, bytes = children+1, bytes+e.bytes
		}
	}
	return children, bytes
}

// DeferredOn returns the statuses with which the end of a caller starts a child.
func (o *OpenRuns) DeferredOn(caller event.RunID) (statuses event.StatusSet) {
	for e := range o.called[caller] {
		if e.dispatch.Await.Caller {
			statuses |= e.dispatch.DeferOn
		}
	}
	return statuses
}

// CleansUpAfterFailure reports whether a deferred child becomes ready if an open run fails together with its open descendants.
func (o *OpenRuns) CleansUpAfterFailure(caller event.RunID) bool {
	return slices.ContainsFunc(o.Called(caller), func(e *OpenRun) bool {
		if e.dispatch.Await.Caller {
			return e.dispatch.DeferOn.Has(event.StatusFailed)
		}
		return o.CleansUpAfterFailure(e.ID)
	})
}

// UnstartedCleanups returns the deferred children of an ended caller that are ready, and that no host has got yet.
func (o *OpenRuns) UnstartedCleanups(caller event.RunID) []*OpenRun {
	return slices.DeleteFunc(o.Called(caller), func(e *OpenRun) bool {
		// Drop the children that the caller's end has not started, later runs in a child's thread, and runs that have had a
		// host or do not wait for one.
		return e.dispatch.CallerStatus == "" || e.Ordinal > 0 || e.lease != "" || !e.waits
	})
}
