package streams

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/runlog/runlog/event/command"
)

// signingHook is a node that has signing keys.
type signingHook struct{ Subscriptions }

func (signingHook) SigningKeys() (command.SigningKeys, bool) { return command.SigningKeys{}, true }

// The token in a webhook names its wake and the key that owns the subscription, so that it ends with them.
func TestWebhookTokenNamesItsOwner(t *testing.T) {
	t.Parallel()
	notices := make(chan wakeNotice, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var notice wakeNotice
		if err := json.NewDecoder(r.Body).Decode(&notice); err != nil {
			t.Error(err)
		}
		notices <- notice
	}))
	defer receiver.Close()
	loopback := WebhookTargets{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	s := command.Subscription{ID: "s", WakeID: "w", Owner: "owner", Config: command.SubscriptionConfig{URL: receiver.URL}}
	if _, err := NewWebhooks(signingHook{}, nil, loopback, slog.New(slog.DiscardHandler)).send(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	claims, err := checkWakeToken(command.SigningKeys{}, "s", (<-notices).Token, time.Now())
	if err != nil || claims.WakeID != "w" || claims.Key != "owner" || claims.Half != nil {
		t.Errorf("%+v, %v", claims, err)
	}
}
