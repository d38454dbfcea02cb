package stored

import (
	"cmp"
	"container/list"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/event/slots"
)

// OpenRuns lists the runs that have not ended, in order of creation, with the fields that lists filter by. It is kept in
// memory for three reasons: creating a run checks whether its thread is busy, the lessor (the loop on the leader that expires
// leases) needs all open runs, and a list of one holder's runs must not read every head.
//
// It also keeps the threads with open runs in order of activity, and counts concurrency slots, which some names call places. A
// run can need two slots: one in its agent's concurrency, and one in the limit with which it was created. A run with a caller
// is a child that another run has created. A run's dispatch is its state in the scheduler.
type OpenRuns struct {
	ByThread map[event.ThreadID]*OpenThread
	BySID    map[StreamID]*OpenRun
	Order    []*OpenRun // in order of creation; it still has some ended runs, marked as Gone
	Recent   *list.List // the threads of ByThread, the latest activity first
	// RecentRoots is Recent without the threads that have an open run with a caller.
	RecentRoots *list.List

	// Calls is the tree of callers and their children, and Timeouts has the deadlines of runs. Besides open runs, both also have
	// the ended children with pending interrupts.
	Calls    LiveCalls
	Timeouts Timeouts

	limits    limits                                // the slots of the runs' own concurrency limits
	slots     slots.Count                           // the slots of the agents
	cancelled map[*OpenRun]struct{}                 // the runs with a requested cancel
	called    map[event.RunID]map[*OpenRun]struct{} // the runs with a caller, by this caller
}

// OpenThread is a thread with open runs.
type OpenThread struct {
	ID     event.ThreadID
	At     ActiveAt
	Runs   []*OpenRun // in order of creation
	recent *list.Element
	root   *list.Element // in RecentRoots; nil: an open run has a caller
	called int           // the number of such runs
}

// IsChild reports whether one of the thread's open runs has a caller.
func (t *OpenThread) IsChild() bool { return t.called > 0 }

// OpenRun has the fields of an open run that lists and the scheduler need.
type OpenRun struct {
	SID       StreamID // SID and ID never change
	ID        event.RunID
	Ordinal   event.Ordinal
	holder    event.HolderID
	lease     event.LeaseState
	Retry     bool        // it continues a failed run
	Gone      bool        // it has ended, and is still in [OpenRuns].Order
	waits     bool        // it waits for a host, or for something else before that: see [Head.Waits]
	counted   slots.State // how it counts in the concurrency of its agent
	bytes     uint64      // of its records
	fitsInbox bool        // while it is queued, an open run of its thread can take its messages
	thread    *OpenThread
	dispatch  *command.Dispatch
}

// Queued reports whether the run waits for its thread.
func (e *OpenRun) Queued() bool { return e.dispatch != nil && e.dispatch.Turn == command.TurnQueued }

// WaitsOutsideQueue reports whether the run waits for its start time, and was not enqueued. A head below
// [command.LevelSafeDefaults] does not say how its run was created, and counts as not enqueued.
func (e *OpenRun) WaitsOutsideQueue() bool {
	d := e.dispatch
	return d != nil && !d.HoldsQueue && d.StartAt != 0 && d.Await == command.Await{Until: d.StartAt} && e.holder == ""
}

// Await returns what the run waits for, apart from its thread and its limit.
func (e *OpenRun) Await() command.Await {
	if e.dispatch == nil {
		return command.Await{}
	}
	return e.dispatch.Await
}

// Caller returns the run that has called this one, or "".
func (e *OpenRun) Caller() event.RunID {
	if e.dispatch == nil {
		return ""
	}
	return e.dispatch.Caller
}

func newOpenRuns() OpenRuns {
	return OpenRuns{
		ByThread: make(map[event.ThreadID]*OpenThread), BySID: make(map[StreamID]*OpenRun), Recent: list.New(), RecentRoots: list.New(),
		limits: make(limits), cancelled: make(map[*OpenRun]struct{}), called: make(map[event.RunID]map[*OpenRun]struct{}),
		Calls:    LiveCalls{make(map[event.ThreadID]map[event.ThreadID]int), make(map[event.ThreadID][]StreamID)},
		Timeouts: Timeouts{bySID: make(map[StreamID]*deadline)},
	}
}

// Add adds a run, which was created after all others.
func (o *OpenRuns) Add(r *Run) {
	t := o.ByThread[r.Thread]
	if t == nil {
		t = &OpenThread{ID: r.Thread, At: ActiveAt{Thread: FingerprintOf(r.Thread)}}
		t.recent, t.root = o.Recent.PushFront(t), o.RecentRoots.PushFront(t)
		o.ByThread[r.Thread] = t
	}
	e := &OpenRun{SID: r.SID, ID: r.ID, Ordinal: r.Ordinal, Retry: r.RetryOf() != "", thread: t}
	t.Runs = append(t.Runs, e)
	o.BySID[r.SID] = e
	o.Order = append(o.Order, e)
	o.update(e, r)
}

// recordActivity records a thread's latest activity. Log time never goes back, so nothing was active later.
func (o *OpenRuns) recordActivity(t *OpenThread, at event.Time) {
	if at > t.At.Time {
		t.At.Time = at
		o.Recent.MoveToFront(t.recent)
		if t.root != nil {
			o.RecentRoots.MoveToFront(t.root)
		}
	}
}

// countCalled changes the number of a thread's open runs with a caller, and moves the thread into or out of RecentRoots. The thread
// can return at the front: only the end of a run lowers the number, and that end is the latest activity of all threads.
func (o *OpenRuns) countCalled(t *OpenThread, change int) {
	// The threads of the callers above t count the child, too.
	o.Calls.count(t.ID, change)
	switch t.called += change; {
	case t.called == 0:
		t.root = o.RecentRoots.PushFront(t)
	case t.root != nil:
		o.RecentRoots.Remove(t.root)
		t.root = nil
	}
}

// sort orders the threads by their last activity. Loading adds them in another order.
func (o *OpenRuns) sort() {
	threads := slices.SortedFunc(maps.Values(o.ByThread), func(a, b *OpenThread) int { return a.At.Compare(b.At) })
	for _, t := range threads {
		o.Recent.MoveToBack(t.recent)
		if t.root != nil {
			o.RecentRoots.MoveToBack(t.root)
		}
	}
}

// Change records an open run that was written to, or whose lease changed.
func (o *OpenRuns) Change(r *Run) {
	if e := o.BySID[r.SID]; e != nil {
		o.update(e, r)
	}
}

// update copies the run's fields to e, and corrects all counts and lists that depend on them.
func (o *OpenRuns) update(e *OpenRun, r *Run) {
	// A Dispatch is never changed in place, so comparing the pointers is enough. The counts must lose the run with its old
	// values, before they get it with the new ones.
	if e.lease != r.Lease || e.dispatch != r.Dispatch {
		o.limits.remove(e)
		// count moves the run to a state in the slots of its agent. With Absent, it does not count there.
		o.count(e, slots.Absent)
		wasChild := e.Caller() != ""
		e.lease, e.dispatch = r.Lease, r.Dispatch
		o.limits.add(e)
		o.Timeouts.update(r)
		if caller := e.Caller(); caller != "" && !wasChild { // a run can get a caller, but never loses it
			o.countCalled(e.thread, +1)
			if o.called[caller] == nil {
				o.called[caller] = make(map[*OpenRun]struct{})
			}
			o.called[caller][e] = struct{}{}
		}
	}
	// A cancelled run needs no timeout any more.
	if r.CancelRequested {
		o.cancelled[e] = struct{}{}
		o.Timeouts.forget(r.SID)
	}
	o.count(e, r.slotState())
	e.holder, e.waits, e.fitsInbox, e.bytes = r.Holder, r.Waits(), r.fitsInbox(), r.Bytes
	o.recordActivity(e.thread, r.UpdatedAt)
}

// Remove takes out a run that has ended.
func (o *OpenRuns) Remove(r *Run) {
	e := o.BySID[r.SID]
	if e == nil {
		return
	}
	delete(o.BySID, r.SID)
	delete(o.cancelled, e)
	o.Timeouts.forget(r.SID)
	if caller := e.Caller(); caller != "" {
		o.countCalled(e.thread, -1)
		if delete(o.called[caller], e); len(o.called[caller]) == 0 {
			delete(o.called, caller)
		}
	}
	o.limits.remove(e)
	o.count(e, slots.Absent)
	t := e.thread
	i := slices.Index(t.Runs, e)
	// Limiting the capacity makes append copy, because callers of InThread can still be iterating over the old list.
	t.Runs = append(t.Runs[:i:i], t.Runs[i+1:]...)
	if o.recordActivity(t, r.UpdatedAt); len(t.Runs) == 0 {
		delete(o.ByThread, t.ID)
		o.Recent.Remove(t.recent)
		o.RecentRoots.Remove(t.root)
	}
	// Removing one run from Order would move all later ones. So ended runs are only marked, and are removed together when
	// they are more than half of the list. The 64 spares short lists this work.
	if e.Gone = true; len(o.Order) > 2*len(o.BySID)+64 {
		o.Order = slices.DeleteFunc(o.Order, func(e *OpenRun) bool { return e.Gone })
	}
}

// InThread returns the thread's open runs, in order of creation.
func (o *OpenRuns) InThread(id event.ThreadID) []*OpenRun {
	if t := o.ByThread[id]; t != nil {
		return t.Runs
	}
	return nil
}

// Newest returns the thread's open run that was created last, and is not queued.
func (o *OpenRuns) Newest(thread event.ThreadID) (event.RunID, bool) {
	for _, e := range slices.Backward(o.InThread(thread)) {
		if !e.Queued() {
			return e.ID, true
		}
	}
	return "", false
}

// Queued returns the runs that wait for the thread, in order of creation.
func (o *OpenRuns) Queued(thread event.ThreadID) (queued []event.RunID) {
	for _, e := range o.InThread(thread) {
		if e.Queued() {
			queued = append(queued, e.ID)
		}
	}
	return queued
}

// Cancelled returns the open runs of a holder whose cancel was requested, in order of creation.
func (o *OpenRuns) Cancelled(holder event.HolderID) (runs []*OpenRun) {
	for e := range o.cancelled {
		if e.holder == holder {
			runs = append(runs, e)
		}
	}
	slices.SortFunc(runs, bySID)
	return runs
}

// Called returns the open runs with that caller, in order of creation.
func (o *OpenRuns) Called(caller event.RunID) []*OpenRun {
	if len(o.called[caller]) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(o.called[caller]), bySID)
}

// CountCalled returns the number of open runs with that caller.
func (o *OpenRuns) CountCalled(caller event.RunID) int { return len(o.called[caller]) }

// Matching returns the open runs, in order of creation, that may match the query. agents can be nil if the query names no wait.
func (o *OpenRuns) Matching(q *event.RunQuery, agents *command.Agents) (runs []*OpenRun) {
	// waitOf tells what a run waits for, such as a host or a slot.
	waitOf := o.Waits(agents)
	for _, e := range o.Order {
		// The first two cases skip a run that fails a filter.
		switch {
		case e.Gone, !q.HasPrefixes(e.ID, e.thread.ID), q.Holder != "" && e.holder != q.Holder, !MatchesLease(e.lease, q.Lease):
		case q.Wait != "" && waitOf(e) != q.Wait, q.Agent != "" && e.dispatch.OrZero().Agent != q.Agent:
		default:
			runs = append(runs, e)
		}
	}
	return runs
}

// Resumed returns the runs that a change of the agents' settings makes ready: their agent was paused under the settings was,
// and they wait only for a host under the settings now. It returns at most limit runs, the oldest first.
func (o *OpenRuns) Resumed(was, now *command.Agents, limit int) (runs []*OpenRun) {
	for _, e := range o.Order {
		if len(runs) == limit {
			break
		}
		if !e.Gone && e.waits && o.waitOf(e, was) == event.WaitPause && o.waitOf(e, now) == event.WaitHost {
			runs = append(runs, e)
		}
	}
	return runs
}

// waitOf returns what a run without a host waits for, apart from the concurrency of its agent. The first reason that applies
// counts:
//
//  1. It waits for its thread, a time, a message or a call (Deferred).
//  2. Its agent is paused.
//  3. Its own concurrency limit is reached, and it has not kept a slot there (HasSlotWith).
//  4. It waits for a host.
func (o *OpenRuns) waitOf(e *OpenRun, agents *command.Agents) event.WaitReason {
	d := e.dispatch
	if !d.Deferred() && agents.Of(d.OrZero().Agent).Paused {
		return event.WaitPause
	}
	if d.Limited() && !d.Deferred() && !d.HasSlotWith(e.lease) && o.Reached(e.thread.ID, d.Limit) {
		return event.WaitLimit
	}
	return d.Wait().For
}

// ActiveAt is the position of a thread in the list of threads.
type ActiveAt struct {
	Time   event.Time
	Thread Fingerprint
}

// Compare orders threads as they are listed: the latest activity first.
func (a ActiveAt) Compare(b ActiveAt) int {
	return cmp.Or(cmp.Compare(b.Time, a.Time), slices.Compare(a.Thread[:], b.Thread[:]))
}

// String returns the cursor of a listing.
func (a ActiveAt) String() string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, uint64(a.Time))) + hex.EncodeToString(a.Thread[:])
}

// ParseActiveAt reads a listing's cursor.
func ParseActiveAt(text string) (a ActiveAt, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != 24 { // 8 bytes of the time, and 16 of the thread's fingerprint
		return a, reads.ErrBadCursor
	}
	a.Time = event.Time(binary.BigEndian.Uint64(b))
	copy(a.Thread[:], b[8:])
	return a, nil
}

// MatchesLease reports whether a run with that lease is one that a query wants.
func MatchesLease(state, want event.LeaseState) bool {
	return want == "" || state == want || want == event.LeaseStateNone && state == ""
}
