package streams

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
)

// failingHook is one node's view of a subscription whose receiver fails.
type failingHook struct {
	Subscriptions
	leads bool
}

func (h *failingHook) Subscription(context.Context, command.SubscriptionID) (command.Subscription, error) {
	return command.Subscription{}, errors.New("not asked for")
}
func (h *failingHook) WokenWebhooks() []command.Subscription {
	return []command.Subscription{{ID: "s", WakeID: "w", Failing: true}}
}
func (h *failingHook) WatchSubscriptions() flow.Watch           { return nil }
func (h *failingHook) SigningKeys() (command.SigningKeys, bool) { return command.SigningKeys{}, false }
func (h *failingHook) Leads() bool                              { return h.leads }

// A new leader continues the retry schedule of a receiver that has failed for a long time.
func TestScheduleOutlivesTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hook := &failingHook{}
		w := NewWebhooks(hook, nil, WebhookTargets{}, slog.New(slog.DiscardHandler))
		for range 600 {
			if due := w.due(); due != nil {
				t.Fatal("a follower posts")
			}
			time.Sleep(webhookPollEvery)
		}
		hook.leads = true
		since, attempts := time.Now(), 0
		for time.Since(since) < 10*time.Minute {
			for _, s := range w.due() {
				attempts++
				w.post(t.Context(), s) // fails: there are no keys
			}
			time.Sleep(webhookPollEvery)
		}
		if attempts < 8 || attempts > 13 { // one attempt every 48 to 72 s
			t.Errorf("%d attempts in ten minutes", attempts)
		}
	})
}
