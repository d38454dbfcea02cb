package rules

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// This file finds the calls below a thread. In a call, a run creates a child run in a new thread, so a thread id identifies the call.
// A child is live while it is open or has a pending interrupt. In stored names, a child with such an interrupt "asks".
//
// One thread can have several "works": a work is a run together with the runs that resume or retry it, and has the id of the first.

// anyWork selects the calls of all works of a thread.
const anyWork event.RunID = ""

// eachCall calls f for each live call that runs of the thread have made, except deferred calls. f also gets the call's [liveRuns].
// Only the calls of that work count. The child of a deferred call starts only after its caller's end.
func eachCall(tx *transaction, thread event.ThreadID, work event.RunID, f func(call event.ThreadID, live []stored.StreamID) error) error {
	for _, call := range tx.state.OpenRuns.Calls.Below(thread) {
		live := liveRuns(tx, call)
		child, err := newestChild(tx, call, live)
		if err != nil {
			return err
		}
		if child != nil && state.IsDeferredChild(child) {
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
	live := slices.Clone(tx.state.OpenRuns.Calls.InterruptedRuns(call))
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
		if err == nil && isLive(r) {
			err = f(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isLive(child *stored.Run) bool { return !child.Ended() || child.Interrupted() }

// newestChild returns the newest child run of a call, whose dispatch names the caller. It returns nil if that run is deleted.
func newestChild(tx *transaction, call event.ThreadID, live []stored.StreamID) (*stored.Run, error) {
	if len(live) > 0 {
		return tx.state.RunOf(live[0])
	}
	r, _, err := state.FindCall(tx.state, call)
	return r, err
}

// belongsTo reports whether a run of that work has made a call. child is the call's [newestChild].
func belongsTo(tx *transaction, call event.ThreadID, child *stored.Run, work event.RunID) (bool, error) {
	if child != nil {
		switch caller, err := state.FindCaller(tx.state, child); {
		case err != nil:
			return false, err
		case work == anyWork:
			return true, nil
		case caller != nil:
			return caller.Work() == work, nil
		}
	}
	// The child or its caller is deleted, so only their order is known: the call counts if it was made after the work began. The
	// first child has the id of the call's thread, and the entry of that id keeps its order of creation (SID) after a deletion.
	switch firstChild, err := tx.state.FindName(event.RunID(call)); {
	case errors.Is(err, event.ErrRunNotFound): // the thread only looks like that of a call
		return false, nil
	case err != nil:
		return false, err
	case work == anyWork:
		return true, nil
	default:
		return state.BeganBefore(tx.state, work, firstChild.SID)
	}
}
