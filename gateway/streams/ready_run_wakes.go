package streams

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/event/command"
)

// A subscription to ready runs starts serverless hosts. The leader sends its webhook, a "wake", when such runs have no host,
// or when their hosts are full. This file decides when a wake begins, and tracks the deliveries that are still open.
//
// A delivery is one HTTP request for a wake, and the receiver is the server at the webhook's URL. On a serverless platform, each
// delivery invokes a handler, which is a host until it responds. So the code also says "invocation" and "handler" for an open
// delivery.

// readyPollEvery is how often the leader checks for ready runs without a host, if a subscription wants them.
const readyPollEvery = 50 * time.Millisecond

// readyPauseFactor limits the cost of these checks, because claims wait meanwhile. The pause after a check is at least this
// many times as long as the check.
const readyPauseFactor = 20

// demand is the reason for a wake. The zero value says that ready runs have no host.
type demand struct {
	full       bool   // the ready runs have hosts, but all slots of those are taken
	newestHost uint64 // a number that grows when a further host begins to work on such runs
}

// demandOf reports whether some runs need a wake, and why. openDeliveries is the number of their deliveries that have no
// response yet.
//
// Runs without any host always need a wake. Runs whose hosts are full need one only if an earlier wake is still open. That
// shows that the receiver works on runs before it responds, so the open wakes count its hosts, and maxHandlers limits them.
// If a receiver responds at once, nothing would limit the number of hosts that it starts.
func demandOf(subs Subscriptions, runs command.ReadyRuns, openDeliveries int) (_ demand, ok bool) {
	if subs.Unserved(runs) { // a run is ready, and no host for it is alive
		return demand{}, true
	}
	if openDeliveries == 0 || openDeliveries >= maxHandlers {
		return demand{}, false
	}
	newestHost, ok := subs.Unclaimed(runs) // a run is ready, and no host has room for it
	return demand{full: true, newestHost: newestHost}, ok
}

// readyWake is the present wake of a subscription to ready runs.
type readyWake struct {
	demand
	began time.Time
}

// readyWakes are not in the log, because only the leader knows which hosts are alive. A new leader begins new ones.
type readyWakes map[command.SubscriptionID]readyWake

// poll returns the subscriptions that have a wake now, and the time until the next poll. A wake lasts for the lease time of
// its subscription. If the runs still need a host after that, a new wake begins. countOpen counts a subscription's
// deliveries that have no response yet.
func (wakes *readyWakes) poll(subs Subscriptions, countOpen func(command.SubscriptionID) int) (woken []command.Subscription, pause time.Duration) {
	// A restore pauses all agents, and no wake may be sent for paused runs. Leads says that this node is the leader and has applied
	// all entries of earlier terms, so also that pause. It is read first, so that all further reads see the pause.
	leads := subs.Leads()
	all, now, before := subs.ReadyWebhooks(), time.Now(), *wakes
	*wakes = nil
	if len(all) == 0 || !leads {
		return nil, webhookPollEvery
	}
	*wakes = make(readyWakes)
	for _, s := range all {
		d, ok := demandOf(subs, *s.Config.Ready, countOpen(s.ID))
		if !ok {
			continue
		}
		wake, continues := before[s.ID]
		if continues && (d.full != wake.full || d.newestHost > wake.newestHost) {
			// A host has come or gone, so the old wake is over. Leaving the subscription out for one poll makes the sender
			// forget it. So the next wake gets a new responseGrace, and does not count the earlier failures.
			continue
		}
		// This is also true if there was no wake, because began is zero then.
		if now.Sub(wake.began) >= time.Duration(s.Config.LeaseMs)*time.Millisecond {
			wake = readyWake{d, now}
		}
		(*wakes)[s.ID] = wake
		// These wakes have no counter in the log, so their start time serves as their number and their id.
		s.Generation = uint64(wake.began.UnixMilli())
		s.WakeID = fmt.Sprintf("r_%x", s.Generation)
		woken = append(woken, s)
	}
	return woken, max(readyPollEvery, readyPauseFactor*time.Since(now))
}

// A serverless host runs only until it has responded to its wake. So that response can take as long as the platform allows.
const (
	invocationTimeout = time.Hour
	// maxHandlers is the number of open deliveries at which full hosts cause no further wake.
	maxHandlers = 64
	// maxInvocations limits the open deliveries of one subscription. A further one ends the oldest.
	maxInvocations = maxHandlers + 16
	// responseGrace is how long a new wake is held back while an earlier delivery is still open. A host stops claiming runs just
	// before it responds, but its platform can reuse the warm process only after the response. The delay also gives a new host
	// the time to fill its slots.
	responseGrace = 500 * time.Millisecond
)

// invocations has the cancel functions of the open deliveries of wakes for ready runs, the oldest first. An open delivery
// does not delay the next wake of its subscription, because its host may have died, or may only be finishing its steps.
// The elements are pointers, because functions cannot be compared.
type invocations map[command.SubscriptionID][]*context.CancelFunc

// begin returns the context of a delivery, and the function that forgets it.
func (all invocations) begin(ctx context.Context, id command.SubscriptionID) (context.Context, func()) {
	if open := all[id]; len(open) == maxInvocations {
		(*open[0])()
		all[id] = open[1:]
	}
	ctx, cancel := context.WithTimeout(ctx, invocationTimeout)
	all[id] = append(all[id], &cancel)
	return ctx, func() {
		cancel()
		if all[id] = slices.DeleteFunc(all[id], func(other *context.CancelFunc) bool { return other == &cancel }); len(all[id]) == 0 {
			delete(all, id)
		}
	}
}
