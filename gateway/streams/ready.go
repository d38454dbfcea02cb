package streams

import (
	"fmt"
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
