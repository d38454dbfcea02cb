package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The lessor is the loop on the leader that expires leases, ends runs without a host, and assigns runs to claims. It does not read the
// state. This file builds the views by which it learns of runs and of the settings of agents.

// LeaseView returns what the lessor must know about a run.
func LeaseView(r *stored.Run) command.LeaseView {
	v := command.LeaseView{
		Run: r.ID, Ended: r.Ended(), Epoch: r.Epoch, Tail: r.Tail, Holder: r.Holder, LeaseMs: r.LeaseMs, State: r.Lease,
		TakeoverMs: r.TakeoverMs, CancelRequested: r.CancelRequested, CancelWithinMs: r.CancelWithinMs,
	}
	// TakeoverMs is how long the run may be without a host before the lessor ends it, or nil for ever. A release sets its own
	// window for the next host.
	if r.WindowMs != nil && r.Lease == event.LeaseStateReleased {
		v.TakeoverMs = r.WindowMs
	}
	switch {
	case r.Dispatch.QueuedOrSkipped():
		v.TakeoverMs = nil // there is nothing to decide before its turn
	// The run was created for a claim, so the lessor can offer it to hosts.
	case r.Offered():
		v.Offer = command.Offer{Thread: r.Thread, Order: r.ClaimOrder(), Since: r.UpdatedAt, Key: r.LeaseKey(), Dispatch: r.Dispatch}
		// With KeepWaiting, the run waits for a host without a time limit.
		if r.Dispatch != nil && r.Dispatch.KeepWaiting {
			v.TakeoverMs = nil
		}
	}
	return v
}

// AgentsView returns the settings of agents as a change for the lessor. The view is about no run. Ended is set, so that the
// lessor has no lease to watch for it.
func AgentsView(s *State) command.LeaseView {
	return command.LeaseView{Ended: true, Agents: s.Agents.Load(), Level: s.Level()}
}
