package streams

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
)

// readyLookout is how often the leader looks for ready runs without a host, if a subscription wants them.
const readyLookout = 50 * time.Millisecond

// readyShare limits the time of these searches to this part of all time, because claims wait meanwhile.
const readyShare = 20

// readyWakes has the time at which the present wake of each subscription to ready runs began. These wakes are not in the log,
// because only the leader knows which hosts are alive. A new leader begins new ones.
type readyWakes map[event.SubscriptionID]time.Time

// look returns the subscriptions that have a wake, and the time until the next look. If no host has claimed within the lease
// of a wake, the next wake begins.
func (wakes *readyWakes) look(from Subscriptions) (woken []event.Subscription, pause time.Duration) {
	leads := from.Leads() // first, because only a leader's state is sure to have the pause of a restore
	all, now, before := from.ReadyWebhooks(), time.Now(), *wakes
	*wakes = nil
	if len(all) == 0 || !leads {
		return nil, webhookLookout
	}
	*wakes = make(readyWakes)
	for _, s := range all {
		if !from.Unserved(*s.Config.Ready) {
			continue
		}
		began := before[s.ID]
		if now.Sub(began) >= time.Duration(s.Config.LeaseMs)*time.Millisecond {
			began = now
		}
		(*wakes)[s.ID] = began
		s.Generation = uint64(began.UnixMilli())
		s.WakeID = fmt.Sprintf("r_%x", s.Generation)
		woken = append(woken, s)
	}
	return woken, max(readyLookout, readyShare*time.Since(now))
}

// A serverless host runs only until it has answered its wake. So that answer can take as long as the platform allows.
const (
	invocationTimeout = time.Hour
	// maxInvocations limits the open deliveries of one subscription. A further one ends the oldest.
	maxInvocations = 16
	// answerGrace is how long a wake waits for the answer to an earlier one. A host leaves just before it answers, and its
	// platform uses the warm process again only after the answer.
	answerGrace = 500 * time.Millisecond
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
