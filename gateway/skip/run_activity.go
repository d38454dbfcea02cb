package skip

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// The test clock may jump only while nothing happens. This file reads what is happening, as far as the cluster knows it.

// activity is a snapshot of the runs that have a host, or that claims can get.
type activity struct {
	progress      []runProgress
	held          []lease // the runs that a host has, each with the epoch of its lease
	aboutToChange bool    // a run is ready for a host, or its cancel is requested
	due           bool    // the time of a wait, a timeout or a schedule has come
}

// runProgress changes when a run makes progress.
type runProgress struct {
	lease
	tail     event.Offset
	state    event.LeaseState
	deferred bool // the run waits for its thread, a time, a message or a child
}

func (s activity) equal(other activity) bool { return slices.Equal(s.progress, other.progress) }

func (api *API) currentActivity() (s activity) {
	now := api.node.Clock().Now
	// Read the schedules before the runs. If a schedule creates its run in between, one of the two reads still shows that.
	schedules, _ := api.node.DueSchedules(1)
	s.due = len(schedules) > 0 || api.node.HasOverdueTimeout()
	views, _ := api.node.Leases() // runs that cannot be read are left out; the leader's loop for leases reports them
	for _, v := range views {
		d, l := v.Offer.Dispatch.OrZero(), lease{v.Run, v.Epoch}
		hasHost, isForClaims := v.State == event.LeaseStateHeld, v.Offer.Order != 0
		if v.Lock || !hasHost && !isForClaims {
			continue
		}
		s.progress = append(s.progress, runProgress{l, v.Tail, v.State, d.Deferred()})
		switch {
		case v.CancelRequested:
			s.aboutToChange = true
		case d.Await.Until != 0 && d.Await.Until <= now:
			s.due = true
		case hasHost:
			s.held = append(s.held, l)
		// The run has no host and waits for nothing else, so it is ready.
		case !d.Deferred():
			s.aboutToChange = true
		}
	}
	return s
}
