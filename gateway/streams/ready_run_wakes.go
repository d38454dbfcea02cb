package streams

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
)

// A subscription to ready runs starts serverless hosts. The leader sends its webhook, a "wake", when such runs have no host,
// or when their hosts are full. This file decides when a wake begins, and tracks the deliveries that are still open.

// readyPollEvery is how often the leader checks for ready runs without a host, if a subscription wants them.
const readyPollEvery = 50 * time.Millisecond

// readyPauseFactor limits the cost of these checks, because claims wait meanwhile. The pause after a check is at least this
// many times as long as the check.
const readyPauseFactor = 20

// demand is the reason for a wake. The zero value says that ready runs have no host.
type demand struct {
	full       bool   // they have hosts, but those have no room
	newestHost uint64 // see [Subscriptions.Unclaimed]
}

// demandOf reports whether some runs need a wake. open is the number of their wakes that have no response yet.
//
// While there are full hosts, a receiver gets further wakes only if it works before it responds. For another receiver,
// nothing would limit the number of hosts that it starts.
func demandOf(from Subscriptions, runs event.ReadyRuns, open int) (_ demand, ok bool) {
	if from.Unserved(runs) {
		return demand{}, true
	}
	if open == 0 || open >= maxHandlers {
		return demand{}, false
	}
	newestHost, ok := from.Unclaimed(runs)
	return demand{full: true, newestHost: newestHost}, ok
}

// readyWake is the present wake of a subscription to ready runs.
type readyWake struct {
	demand
	began time.Time
}

// readyWakes are not in the log, because only the leader knows which hosts are alive. A new leader begins new ones.
type readyWakes map[event.SubscriptionID]readyWake

// poll returns the subscriptions that have a wake, and the time until the next poll. If no host has claimed within the lease
// of a wake, the next wake begins. open counts the deliveries that have no response yet.
func (wakes *readyWakes) poll(from Subscriptions, open func(event.SubscriptionID) int) (woken []event.Subscription, pause time.Duration) {
	leads := from.Leads() // first, because only a leader's state is sure to have the pause of a restore
	all, now, before := from.ReadyWebhooks(), time.Now(), *wakes
	*wakes = nil
	if len(all) == 0 || !leads {
		return nil, webhookPollEvery
	}
	*wakes = make(readyWakes)
	for _, s := range all {
		d, ok := demandOf(from, *s.Config.Ready, open(s.ID))
		if !ok {
			continue
		}
		wake, continues := before[s.ID]
		if continues && (d.full != wake.full || d.newestHost > wake.newestHost) {
			continue // a host has come or gone. The next poll begins a new wake, with a new grace and no earlier failures
		}
		if now.Sub(wake.began) >= time.Duration(s.Config.LeaseMs)*time.Millisecond {
			wake = readyWake{d, now}
		}
		(*wakes)[s.ID] = wake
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
	// responseGrace is how long a wake waits for the response to an earlier one. A host leaves just before it responds, and its
	// platform uses the warm process again only after the response. It also gives a new host the time to fill its slots.
	responseGrace = 500 * time.Millisecond
)

// invocations has the open deliveries of wakes for ready runs, the oldest first. They hold up no other delivery. Nor do they
// hold up the next wake of their subscription, because their host may have died, or only finish its steps.
type invocations map[event.SubscriptionID][]*context.CancelFunc

// begin returns the context of a delivery, and the function that forgets it.
func (all invocations) begin(ctx context.Context, id event.SubscriptionID) (context.Context, func()) {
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
