package read

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A subscription is a durable consumer of the Durable Streams protocol: the cluster wakes it, for example with a webhook, when
// its streams have new messages. A webhook can also watch for runs that are ready for a host.

// SubscriptionReader returns the state of subscriptions on this node, which can be behind the committed state. It can
// be called from any goroutine.
type SubscriptionReader struct {
	state   *state.State
	watches *state.Watches
}

// NewSubscriptionReader returns a reader of the subscriptions in s.
func NewSubscriptionReader(s *state.State, w *state.Watches) SubscriptionReader {
	return SubscriptionReader{s, w}
}

// Subscription returns a subscription, or event.ErrSubscriptionNotFound.
func (rd *SubscriptionReader) Subscription(_ context.Context, id command.SubscriptionID) (command.Subscription, error) {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	s := rd.state.Subs.Find(id)
	if s == nil {
		return command.Subscription{}, event.ErrSubscriptionNotFound
	}
	return *s.View(), nil
}

// WokenWebhooks returns the webhook subscriptions with a current wake, which is a notice of new messages for their consumer.
// There are none while all agents are paused.
func (rd *SubscriptionReader) WokenWebhooks() []command.Subscription {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	if rd.state.Agents.Load().Paused {
		return nil
	}
	var woken []command.Subscription
	for _, s := range rd.state.Subs.List {
		if s.Config.Type == command.SubscriptionWebhook && s.WakeID != "" {
			woken = append(woken, *s.View())
		}
	}
	return woken
}

// ReadyWebhooks returns the webhook subscriptions that watch for ready runs instead of streams, except those for paused agents.
func (rd *SubscriptionReader) ReadyWebhooks() (all []command.Subscription) {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	for _, s := range rd.state.Subs.List {
		if ready := s.Config.Ready; ready != nil && !rd.state.Agents.Load().Of(ready.Agent).Paused {
			all = append(all, *s.View())
		}
	}
	return all
}

// SigningKeys returns the cluster's keys for subscriptions. Before the first subscription, ok is false.
func (rd *SubscriptionReader) SigningKeys() (keys command.SigningKeys, ok bool) {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	return stored.OrZero(rd.state.Subs.Keys), rd.state.Subs.Keys != nil
}

// WatchSubscriptions returns a watch that wakes when a subscription has changed. The loop that delivers webhooks uses
// it.
func (rd *SubscriptionReader) WatchSubscriptions() *state.Watch {
	return rd.watches.Watch(state.WatchedSubscriptions)
}
