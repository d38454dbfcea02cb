package rules

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How a stop, which is a cancel or a timeout, reaches the descendants of a run.
//
// A run can "call" a child run. Each call has its own thread, so a thread id identifies the call. A "work" is a run together with the
// runs that resume or retry it. In stored names, a run that "asks" has a pending interrupt, and AskedBy is the run that raised it.
// DeferOn is set for a deferred child, which starts after its caller has ended. withinMs is how long a host has to follow a stop.
// why is the reason for a stop: a run above was cancelled (StopCaller), a timeout (StopTimeout), or an interrupt of the child has
// expired (StopExpiry).
//
// From [event.LevelEndings] on, a stop reaches all descendants, except deferred children and their descendants. [stopCalls] goes down
// the tree to the live children, which are open or have a pending interrupt. A child can also become live after the stop: a run
// resumes it, or its interrupt opens again. Then [reconcileCalls] goes up the tree, and checks whether an ancestor was stopped.

// stopRun stops an open run, or closes the interrupts of an ended child. In both cases it also stops the run's descendants. The
// exception is an ended child whose interrupt has expired (StopExpiry): its descendants go on.
func stopRun(tx *transaction, r *stored.Run, why event.Stop, withinMs int64) error {
	if !r.Ended() {
		_, err := requestStop(tx, r, why, withinMs)
		return err
	}
	if err := closeInterrupts(tx, r, why); err != nil || why == event.StopExpiry {
		return err
	}
	return stopCalls(tx, r.Thread, r.Work(), why, withinMs)
}

// stopCalls stops the calls that [eachCall] finds, and all calls below them.
func stopCalls(tx *transaction, thread event.ThreadID, work event.RunID, why event.Stop, withinMs int64) error {
	return eachCall(tx, thread, work, func(call event.ThreadID, live []stored.StreamID) error {
		if err := eachLive(tx, live, func(r *stored.Run) error { return stopRun(tx, r, why, withinMs) }); err != nil {
			return err
		}
		// A call belongs to the stopped work as a whole, so all calls from its thread are stopped, whatever their work is.
		return stopCalls(tx, call, "", why, withinMs)
	})
}

// eachCall calls f for each live call that runs of the thread have made, except deferred calls. f also gets the call's [liveRuns].
// If work is not empty, only the calls of that work count: see [stored.Head.Work].
func eachCall(tx *transaction, thread event.ThreadID, work event.RunID, f func(call event.ThreadID, live []stored.StreamID) error) error {
	for _, call := range tx.state.OpenRuns.Calls.Below(thread) {
		live := liveRuns(tx, call)
		child, err := newestChild(tx, call, live)
		if err != nil {
			return err
		}
		if child != nil && child.Dispatch.DeferOn != 0 {
			continue
		}
		belongs, err := belongsTo(tx, call, child, work)
		if belongs && err == nil {
			err = f(call, live)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// liveRuns returns the children in a call's thread that are open or have a pending interrupt. The newest comes first, so that no
// queued one gets its turn while they are stopped.
func liveRuns(tx *transaction, call event.ThreadID) []stored.StreamID {
	live := slices.Clone(tx.state.OpenRuns.Calls.Askers(call))
	for _, o := range tx.state.OpenRuns.InThread(call) {
		if o.Caller() != "" {
			live = append(live, o.SID)
		}
	}
	slices.Reverse(live)
	return live
}

// eachLive calls f for each of the runs. It skips a run that is no longer live, because f can also stop the later runs.
func eachLive(tx *transaction, live []stored.StreamID, f func(*stored.Run) error) error {
	for _, sid := range live {
		r, err := tx.state.RunOf(sid)
		if err == nil && (!r.Ended() || r.Asks()) {
			err = f(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// newestChild returns the newest child run of a call, whose dispatch names the caller. It returns nil if that run is deleted.
func newestChild(tx *transaction, call event.ThreadID, live []stored.StreamID) (*stored.Run, error) {
	if len(live) > 0 {
		return tx.state.RunOf(live[0])
	}
	r, _, err := state.FindCall(tx.state, call)
	return r, err
}

// belongsTo reports whether a run of that work has made a call. A work is a run with the runs that resume or retry it. With
// an empty work, every call counts. If the child or its caller is deleted, only their order is known: the call counts if it
// was made after the work began.
func belongsTo(tx *transaction, call event.ThreadID, child *stored.Run, work event.RunID) (bool, error) {
	if child != nil {
		caller, err := state.FindCaller(tx.state, child)
		// Decide here if there is an error, if every call counts, or if the caller still exists. Otherwise use the order below.
		if work == "" || caller != nil || err != nil {
			return err == nil && (work == "" || caller.Work() == work), err
		}
	}
	// The first child has the id of the call's thread. FindName returns the entry of that id, also after a deletion. The entry's
	// SID gives the order of creation, and so shows when the call was made.
	made, err := tx.state.FindName(event.RunID(call))
	switch {
	case errors.Is(err, event.ErrRunNotFound): // the thread only looks like that of a call
		return false, nil
	case err != nil || work == "":
		return err == nil, err
	}
	return state.BeganBefore(tx.state, work, made.SID)
}

// closeInterrupts ends the call of a child that waits for a decision. It cancels the child's interrupts. Those that have
// expired stay expired, so that readers see the reason.
func closeInterrupts(tx *transaction, r *stored.Run, why event.Stop) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	for _, id := range stored.SortedKeys(all) {
		i := *all[id]
		expired := why == event.StopExpiry && i.Terms.Expired(tx.clock().TimeOfDay())
		if i.AskedBy == r.SID && i.Status == event.InterruptPending && !expired {
			i.Status = event.InterruptCancelled
			setInterrupt(tx, t, r.Thread, all, i)
		}
	}
	r = writableRun(tx, r)
	r.UpdatedAt = tx.now
	changeChild(tx, r, func(d *event.Dispatch) { d.Stop, d.Asks, d.ExpiresAt = why, false, 0 })
	return wakeCallers(tx, r)
}

// expiryOf returns the log's time at which an interrupt expires, or 0.
func expiryOf(tx *transaction, i *stored.Interrupt) event.Time {
	if i.Terms.ExpiresAt == 0 {
		return 0
	}
	return tx.clock().LogTime(i.Terms.ExpiresAt, 0)
}

// changeChild changes the dispatch of a child, which can have ended.
func changeChild(tx *transaction, r *stored.Run, change func(*event.Dispatch)) {
	r = writableRun(tx, r)
	r.ChangeDispatch(change)
	if r.Ended() {
		// An ended child is tracked in memory only while it has a pending interrupt. 32 estimates the bytes for the next flush.
		tx.changes.Mark(r.SID, stored.ChangeAsks, 32)
		tx.state.OpenRuns.ChangeAsker(r)
	} else {
		// Tell the leader's loop that expires leases about the change. false: the lease is not renewed.
		tx.reportLease(r, false)
	}
	runChanged(tx, r)
	tx.touchRun(r)
}

// callChanged is called when a call's thread has a new child, or its interrupts have changed. It queues the thread in tx.calls
// for [reconcileCalls], unless the thread is the last one there already. Below [event.LevelEndings], it queues nothing.
func callChanged(tx *transaction, thread event.ThreadID) {
	if tx.level >= event.LevelEndings && event.IsCallThread(thread) && (len(tx.calls) == 0 || tx.calls[len(tx.calls)-1] != thread) {
		tx.calls = append(tx.calls, thread)
	}
}

// reconcileCalls runs at the end of each command, for the threads of [callChanged]. It records which children have pending
// interrupts, and stops the children that have a [pendingStop]. It also cancels a call that has no result and no live child,
// because nothing could end it later.
func reconcileCalls(tx *transaction) error {
	for len(tx.calls) > 0 {
		call := tx.calls[0]
		tx.calls = tx.calls[1:]
		if err := markInterrupted(tx, call); err != nil {
			return err
		}
		err := eachLive(tx, liveRuns(tx, call), func(r *stored.Run) error {
			why, err := pendingStop(tx, r)
			if why == event.StopNone || err != nil {
				return err
			}
			return stopRun(tx, r, why, event.DefaultCancelWithinMs)
		})
		if err != nil {
			return err
		}
		// tx.shrunkCalls lists the calls that can have lost their last open run or pending interrupt.
		tx.shrunkCalls = append(tx.shrunkCalls, call)
	}
	// Then cancel those of these calls that have no result and no live child.
	shrunk := tx.shrunkCalls
	tx.shrunkCalls = nil
	for _, call := range slices.Compact(shrunk) {
		if err := endAbandoned(tx, call); err != nil {
			return err
		}
	}
	// Ending these calls can have changed further ones.
	if len(tx.calls)+len(tx.shrunkCalls) > 0 {
		return reconcileCalls(tx)
	}
	return nil
}

// markInterrupted brings the children in a call's thread in line with the thread's interrupts. For each child, it records
// whether it has a pending interrupt ([event.Ending.Asks]), and when the first of them expires ([event.Ending.ExpiresAt]).
func markInterrupted(tx *transaction, call event.ThreadID) error {
	pending, err := pendingInterrupts(tx, call)
	if err != nil {
		return err
	}
	// Begin with the children that were marked until now, because they can have lost their interrupts.
	interruptedRuns := slices.Clone(tx.state.OpenRuns.Calls.Askers(call))
	expiries := make(map[stored.StreamID]event.Time)
	for _, id := range stored.SortedKeys(pending) {
		i := pending[id]
		interruptedRuns = append(interruptedRuns, i.AskedBy)
		// Keep the earliest expiry of each run. 0 means never, and also gets an entry, because the entry marks the run as interrupted.
		if first, at := expiries[i.AskedBy], expiryOf(tx, i); first == 0 || at != 0 && at < first {
			expiries[i.AskedBy] = at
		}
	}
	for _, sid := range interruptedRuns {
		r, err := tx.state.RunOf(sid)
		if err != nil {
			return err
		}
		d := r.Dispatch.OrZero()
		expiresAt, isInterrupted := expiries[sid]
		// Only children are marked. A child that an expiry has stopped still has pending interrupts, but must stay unmarked.
		if d.Caller != "" && d.Stop != event.StopExpiry && (d.Asks != isInterrupted || d.ExpiresAt != expiresAt) {
			changeChild(tx, r, func(d *event.Dispatch) { d.Asks, d.ExpiresAt = isInterrupted, expiresAt })
		}
	}
	return nil
}

// pendingStop returns why a live child must stop: its time is over, or a run above it has been stopped.
func pendingStop(tx *transaction, r *stored.Run) (event.Stop, error) {
	// The child was stopped earlier. It is live only because one of its interrupts has opened again, so the same stop applies.
	if r.Ended() && r.Dispatch.Stop != event.StopNone {
		return r.Dispatch.Stop, nil
	}
	// Go up from caller to caller. A stop does not pass through a deferred child.
	for child := r; child.Caller() != "" && child.Dispatch.DeferOn == 0; {
		caller, err := state.FindCaller(tx.state, child)
		if err != nil {
			return event.StopNone, err
		}
		// The caller is deleted, so the way up ends here.
		if caller == nil {
			if why, err := stopOfResumingRun(tx, r); why != event.StopNone || err != nil {
				return why, err
			}
			break
		}
		if why, err := stopOfWork(tx, caller, child); why != event.StopNone || err != nil {
			return why, err
		}
		if !caller.Ended() { // a stop from further above would have reached it
			break
		}
		child = caller
	}
	// No stop comes from above. The child must still stop if its own timeout, or the expiry of an interrupt, is due.
	return overdue(tx, r), nil
}

// stopOfResumingRun returns the cancel or timeout that has reached the newest run after an interrupted child. For example, a run
// resumes the child's interrupt, and is stopped because the caller is cancelled. The caller is deleted. Then the resuming run
// ends, and the interrupt opens again. Now only the resuming run still records the stop.
func stopOfResumingRun(tx *transaction, interrupted *stored.Run) (why event.Stop, err error) {
	if tx.level < event.LevelJobs || !interrupted.Ended() {
		return event.StopNone, nil
	}
	for r := interrupted; r != nil && err == nil; r, _, err = state.FindNext(tx.state, r) {
		why = r.Dispatch.OrZero().Stop
	}
	if why != event.StopCaller && why != event.StopTimeout {
		why = event.StopNone
	}
	return why, err
}

// stopOfWork returns the stop that a child gets from its caller, or from the runs that have continued the caller. A cancel
// counts for ever. After a timeout, the child can be retried.
func stopOfWork(tx *transaction, caller, child *stored.Run) (_ event.Stop, err error) {
	for r := caller; r != nil && err == nil && r.Work() == caller.Work(); r, _, err = state.FindNext(tx.state, r) {
		switch d := r.Dispatch.OrZero(); {
		// The timeout reaches the child if r is still open, or if the child began before r's last change, such as its end.
		case d.Stop == event.StopTimeout && (!r.Ended() || child.StartedAt < r.UpdatedAt):
			return event.StopTimeout, nil
		// The child began after r had timed out, so this timeout does not concern it. Check the next run of the work.
		case d.Stop == event.StopTimeout:
		// r was cancelled, by itself or from above.
		case d.Stop == event.StopCaller, r.CancelRequested, r.Status == event.StatusCancelled:
			return event.StopCaller, nil
		// The work goes on, or has completed. In the remaining cases, r has failed or was interrupted, and the next run decides.
		case !r.Ended(), r.Status == event.StatusCompleted:
			return event.StopNone, nil
		}
	}
	return event.StopNone, err
}

// markOlderInterrupted finds the children that have raised interrupts before [event.LevelEndings], so that cancels and
// expiries reach them.
func markOlderInterrupted(tx *transaction) error {
	raisedBy := make(map[stored.InterruptKey]stored.StreamID)
	record := func(key stored.InterruptKey, i *stored.Interrupt) {
		if delete(raisedBy, key); i != nil && i.Status == event.InterruptPending {
			raisedBy[key] = i.AskedBy
		}
	}
	// Read all interrupts from disk, and then apply the changes that are only in memory, the older overlay first.
	if err := stored.ScanAllInterrupts(tx.state.Latest.Txn, record); err != nil {
		return err
	}
	for _, o := range slices.Backward(tx.state.Overlays()) {
		for thread, of := range o.Interrupts {
			for id, i := range of {
				record(stored.InterruptKey{Thread: thread, ID: id}, i)
			}
		}
	}
	var threads []event.ThreadID
	for _, sid := range raisedBy { // in any order: the threads are sorted below
		r, err := tx.state.RunOf(sid)
		if err != nil {
			return err
		}
		threads = append(threads, r.Thread)
	}
	slices.Sort(threads)
	for _, thread := range threads {
		callChanged(tx, thread)
	}
	return nil
}
