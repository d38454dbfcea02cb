package fsm

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// A tenant that has filled its limits for subscriptions and keys has filled none of another tenant.
func TestLimitsBelongToATenant(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	subscribe := func(id, pattern string) event.Command {
		return &event.Subscribe{ID: event.SubscriptionID(id), Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, Pattern: pattern, URL: "u"}}
	}
	key := func(id string, creator event.KeyID) event.Command {
		return &event.CreateKey{ID: event.KeyID(id), Creator: creator}
	}
	expect := func(accepted bool, commands ...event.Command) {
		t.Helper()
		for i, r := range m.do(t, commands...) {
			if (r.Refusal == nil) != accepted {
				t.Fatalf("%+v: %v", commands[i], r.Refusal)
			}
		}
	}
	expect(true, event.RaiseLevel{Level: event.LevelRetries}, key("acme", ""), key("beta", ""))
	for i := range event.MaxSubscriptions {
		expect(true, subscribe(fmt.Sprint("beta:", i), "beta:s/*"))
	}
	expect(false, subscribe("acme:first", ""))

	expect(true, event.RaiseLevel{Level: event.LevelEndings})
	expect(true, subscribe("acme:first", ""))
	expect(false, subscribe("beta:more", ""))
	for i := range event.MaxSubscriptions { // all of these watch the streams of every tenant, or have no tenant
		expect(true, subscribe(fmt.Sprint("t", i, ":s"), "**"))
	}
	expect(false, subscribe("gamma:s", "**"), subscribe("s", ""), subscribe("users/7:s", ""))
	expect(true, subscribe("gamma:s", "gamma:s/**"))

	for i := 0; i < event.MaxKeys; i += 1000 {
		var commands []event.Command
		for n := range 1000 {
			commands = append(commands, key(fmt.Sprint(i+n), "beta"))
		}
		expect(true, commands...)
	}
	expect(false, key("more", "beta"))
	expect(true, key("a", "acme"), key("b", ""))
}
