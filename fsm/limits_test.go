package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// times returns f(0) to f(n-1).
func times[T any](n int, f func(int) T) (all []T) {
	for i := range n {
		all = append(all, f(i))
	}
	return all
}

// Apply accepts what reaches a limit, and refuses one more.
func TestLimitsAreExact(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	type commands = []command.Command
	begins := new(ev(t, started))
	metadata := func(n int) []byte { return []byte(`{"a":"` + strings.Repeat("x", n-8) + `"}`) }
	streams := func(n int) []event.StreamName {
		return times(n, func(i int) event.StreamName { return event.StreamName(fmt.Sprint("s", i)) })
	}
	call := func(i int, on event.StatusSet) command.Command {
		thread := childrun.CallOf(fmt.Sprint(i)).Thread("t")
		return command.CreateRun{Run: event.RunID(thread), Thread: thread, Started: begins, Caller: "r", CallerEpoch: 1, DeferOn: on}
	}
	for name, c := range map[string]struct {
		limit int
		use   func(n int) commands
	}{
		"metadata of a new run": {event.MaxMetadataBytes, func(n int) commands {
			return commands{command.CreateRun{Run: "new", Thread: "t", Metadata: metadata(n)}}
		}},
		"metadata of a run":    {event.MaxMetadataBytes, func(n int) commands { return commands{command.PatchRun{Run: "r", Patch: metadata(n)}} }},
		"metadata of a thread": {event.MaxMetadataBytes, func(n int) commands { return commands{command.PatchThread{Thread: "t", Patch: metadata(n)}} }},
		"queued runs": {event.MaxQueuedRuns, func(n int) commands {
			return times(n, func(i int) command.Command {
				return command.CreateRun{Run: event.RunID(fmt.Sprint(i)), Thread: "t", Started: begins, Enqueue: true}
			})
		}},
		"deferred children, beside which a run can still call": {event.MaxDeferred, func(n int) commands {
			return append(times(n, func(i int) command.Command { return call(i, event.EveryEnd) }), call(n, 0))
		}},
		"agents with settings": {command.MaxAgents, func(n int) commands {
			return times(n, func(i int) command.Command {
				return command.SetAgent{Agent: event.AgentName(fmt.Sprint(i)), Concurrency: new(1)}
			})
		}},
		"bytes of a subscription": {command.MaxSubscriptionBytes, func(n int) commands {
			c := &command.Subscribe{ID: "new", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook}}
			for len(command.AppendSubscriptionConfig(nil, &c.Config)) < n {
				c.Config.Description += "x"
			}
			return commands{c}
		}},
		"streams in one request": {command.MaxNamedStreams, func(n int) commands { return commands{&command.LinkStreams{ID: "u", Add: streams(n)}} }},
		"streams of a subscription": {command.MaxSubscribedStreams, func(n int) (all commands) {
			for some := range slices.Chunk(streams(n)[1:], command.MaxNamedStreams) {
				all = append(all, &command.LinkStreams{ID: "u", Add: some})
			}
			return all
		}},
		"acknowledgements": {command.MaxSubscribedStreams, func(n int) commands {
			return commands{&command.AckWake{ID: "u", Generation: 1, WakeID: "w_2_1", Acks: slices.Repeat([]command.Ack{{Stream: "s0"}}, n)}}
		}},
	} {
		for beyond := range 2 {
			m := openCurrent(t)
			m.do(t, command.CreateRun{Run: "r", Thread: "t", Started: begins, Holder: "h", LeaseMs: 1000},
				&command.Subscribe{ID: "u", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Streams: streams(1)}},
				&command.CreateStream{Name: "s0", Messages: message("one")})
			refused := slices.DeleteFunc(m.do(t, c.use(c.limit+beyond)...), func(r command.Result) bool { return r.Refusal == nil })
			if len(refused) != beyond || beyond > 0 && !strings.Contains(asJSON(refused[0].Refusal), fmt.Sprint(c.limit)) {
				t.Errorf("%s: with %d, the refusals are %.300s", name, c.limit+beyond, asJSON(refused))
			}
			m.crash(t)
		}
	}
}

// A tenant that has filled its limits for subscriptions and keys has filled none of another tenant.
func TestLimitsBelongToATenant(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	subscribe := func(id, pattern string) command.Command {
		return &command.Subscribe{ID: command.SubscriptionID(id), Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: pattern, URL: "u"}}
	}
	key := func(id string, creator event.KeyID) command.Command {
		return &command.CreateKey{ID: event.KeyID(id), Creator: creator}
	}
	expect := func(accepted bool, commands ...command.Command) {
		t.Helper()
		for i, r := range m.do(t, commands...) {
			if (r.Refusal == nil) != accepted {
				t.Fatalf("%+v: %v", commands[i], r.Refusal)
			}
		}
	}
	expect(true, command.RaiseLevel{Level: command.LevelRetries}, key("acme", ""), key("beta", ""))
	for i := range command.MaxSubscriptions {
		expect(true, subscribe(fmt.Sprint("beta:", i), "beta:s/*"))
	}
	for i := range command.MaxKeys - 2 {
		expect(true, key(fmt.Sprint(i), "beta"))
	}
	expect(false, subscribe("acme:first", ""), key("a", "acme")) // at this level, all tenants share the limits

	expect(true, command.RaiseLevel{Level: command.LevelEndings})
	expect(true, subscribe("acme:first", ""))
	expect(false, subscribe("beta:more", ""))
	for i := range command.MaxSubscriptions { // all of these watch the streams of every tenant, or have no tenant
		expect(true, subscribe(fmt.Sprint("t", i, ":s"), "**"))
	}
	expect(false, subscribe("gamma:s", "**"), subscribe("s", ""), subscribe("users/7:s", ""))
	expect(true, subscribe("gamma:s", "gamma:s/**"))

	expect(true, key("last but one", "beta"), key("last", "beta"))
	expect(false, key("more", "beta"))
	expect(true, key("a", "acme"), key("b", ""))
}
