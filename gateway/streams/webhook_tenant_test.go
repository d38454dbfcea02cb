package streams

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/runlog/runlog/event/command"
)

// A tenant whose receivers do not respond delays only its own webhooks.
func TestSlowReceiversOfOneTenant(t *testing.T) {
	t.Parallel()
	w := NewWebhooks(&failingHook{leads: true}, nil, WebhookTargets{}, slog.New(slog.DiscardHandler))
	var woken []command.Subscription
	for i := range 2 * maxDeliveries {
		woken = append(woken, command.Subscription{ID: command.SubscriptionID(fmt.Sprint("beta:", i)), WakeID: "w"})
	}
	if due := w.due(woken...); len(due) != maxDeliveries+1 { // with the one of failingHook
		t.Errorf("%d deliveries", len(due))
	}
	if due := w.due(append(woken, command.Subscription{ID: "acme:1", WakeID: "w"})...); len(due) != 1 || due[0].ID != "acme:1" {
		t.Errorf("%+v", due)
	}
}
