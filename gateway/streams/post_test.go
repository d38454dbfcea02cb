package streams

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/freeport"
)

// fakeSubscriptions is a leader with one subscription, which has a wake.
type fakeSubscriptions struct {
	Subscriptions
	woken command.Subscription
}

func (f *fakeSubscriptions) WokenWebhooks() []command.Subscription {
	return []command.Subscription{f.woken}
}
func (f *fakeSubscriptions) SigningKeys() (command.SigningKeys, bool) {
	return command.SigningKeys{}, true
}
func (f *fakeSubscriptions) Leads() bool { return true }

// posting returns the webhook sender of a node with one woken subscription. The node's log accepts nothing.
func posting(url string, log *strings.Builder) (*Webhooks, *fakeSubscriptions) {
	f := &fakeSubscriptions{woken: command.Subscription{ID: "s", WakeID: "first",
		Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, URL: url}}}
	targets := WebhookTargets{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	return NewWebhooks(f, nil, targets, slog.New(slog.NewTextHandler(log, nil))), f
}

// TestWebhookLogHoldsNoURL: a webhook's URL can contain a secret, so it is not logged.
func TestWebhookLogHoldsNoURL(t *testing.T) {
	t.Parallel()
	down, err := freeport.Addr() // connections will be refused
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	w, f := posting("http://"+down+"/hook?secret=hunter2", &log)
	f.woken.Failing = true // the failure is known already, so there is nothing to propose
	for _, s := range w.due() {
		w.post(context.Background(), s)
	}
	if got := log.String(); !strings.Contains(got, "not delivered") || !strings.Contains(got, "refused") || strings.Contains(got, "hunter2") {
		t.Errorf("logged %q", got)
	}
}

// TestWebhookOfAnOlderWake: the result of an old webhook has no effect on the next wake.
func TestWebhookOfAnOlderWake(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer srv.Close()
	var log strings.Builder
	w, f := posting(srv.URL, &log)
	first := w.due()
	if len(first) != 1 {
		t.Fatalf("%d due", len(first))
	}
	clear(w.deliveries) // the node was no longer the leader, and then became the leader again
	f.woken.WakeID = "second"
	if due := w.due(); len(due) != 1 || due[0].WakeID != "second" {
		t.Fatalf("due: %+v", due)
	}
	w.post(context.Background(), first[0])
	if d := w.deliveries["s"]; d.posted || !d.busy {
		t.Errorf("the second wake: %+v", d)
	}
}
