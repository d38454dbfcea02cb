package streams

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event/command"
)

// readyHook is a leader with one subscription to ready runs.
type readyHook struct {
	Subscriptions
	unserved bool
}

func (h *readyHook) ReadyWebhooks() []command.Subscription {
	return []command.Subscription{{ID: "s", Config: command.SubscriptionConfig{LeaseMs: 30_000, Ready: new(command.ReadyRuns)}}}
}
func (h *readyHook) Unserved(command.ReadyRuns) bool { return h.unserved }
func (h *readyHook) Leads() bool                     { return true }

func TestReadyRunsWakeOncePerLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var wakes readyWakes
		hook := new(readyHook)
		during := func(d time.Duration, unserved bool) int {
			var ids []string
			hook.unserved = unserved
			for end := time.Now().Add(d); time.Now().Before(end); {
				woken, pause := wakes.poll(hook, func(command.SubscriptionID) int { return 0 })
				for _, s := range woken {
					ids = append(ids, s.WakeID)
				}
				time.Sleep(pause)
			}
			return len(slices.Compact(ids))
		}
		got := []int{during(time.Minute, false), during(70*time.Second, true), during(time.Second, false), during(time.Second, true)}
		if want := []int{0, 3, 0, 1}; !slices.Equal(got, want) {
			t.Errorf("the numbers of wakes are %v, want %v", got, want)
		}
	})
}
