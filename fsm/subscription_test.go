package fsm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

func message(s string) [][]byte { return [][]byte{[]byte(s)} }

func (m *machine) subscription(t tb, id command.SubscriptionID) command.Subscription {
	t.Helper()
	s, err := m.Subscription(context.Background(), id)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestPullWake: several appends cause one wake, only one worker can claim it, and an acknowledgement ends it. New
// messages in the meantime cause the next wake. A worker with an old generation can change nothing.
func TestPullWake(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	config := command.SubscriptionConfig{Type: command.SubscriptionPullWake, Pattern: "events/**", WakeStream: "events/wake", LeaseMs: 1000}
	text := func(name event.StreamName, s string) command.Command {
		return &command.AppendStream{Name: name, ContentType: "text/plain", Messages: message(s)}
	}
	m.do(t, command.LeaderStart{Term: 1},
		&command.CreateStream{Name: "events/wake", ContentType: command.JSONContentType},
		&command.CreateStream{Name: "events/old", ContentType: "text/plain", Messages: message("before")},
		&command.Subscribe{ID: "u", Config: config},
		&command.CreateStream{Name: "events/a/b", ContentType: "text/plain", Messages: message("one")},
		text("events/a/b", "two"), text("events/old", "after"),
	)
	page, err := m.Messages(t.Context(), "events/wake", 0, 10, 1<<20)
	if err != nil || len(page.Messages) != 1 || !strings.Contains(string(page.Messages[0].Raw), `"stream":"events/a/b","generation":1`) {
		t.Fatalf("%v, %v", page, err)
	}
	if r := m.do(t, &command.AckWake{ID: "u", Generation: 1, WakeID: "other"})[0]; !errors.Is(r.Refusal, event.ErrWakeFenced) {
		t.Fatalf("%+v", r)
	}
	r := m.do(t, command.ClaimWake{ID: "u", Worker: "w1"}, command.ClaimWake{ID: "u", Worker: "w2"})
	if r[0].Refusal != nil || !errors.Is(r[1].Refusal, event.ErrWakeClaimed) {
		t.Fatalf("%+v", r)
	}
	woken := r[0].Subscription
	if len(woken.Streams) != 2 || woken.Streams[0] != (command.SubscribedStream{Name: "events/a/b", Tail: 2}) ||
		woken.Streams[1] != (command.SubscribedStream{Name: "events/old", Acked: 1, Tail: 2}) {
		t.Fatalf("%+v", woken.Streams)
	}
	ack := func(done bool, acks ...command.Ack) command.Result {
		return m.do(t, &command.AckWake{ID: "u", Generation: woken.Generation, WakeID: woken.WakeID, Acks: acks, Done: done})[0]
	}
	for _, bad := range []command.Ack{{Stream: "none", Offset: 1}, {Stream: "events/a/b", Offset: 3}, {Stream: "events/old", Offset: 0}} {
		if r := ack(false, command.Ack{Stream: "events/a/b", Offset: 1}, bad); !errors.Is(r.Refusal, event.ErrBadAck) {
			t.Fatalf("%+v: %+v", bad, r)
		}
	}
	if s := m.subscription(t, "u"); s.Streams[0].Acked != 0 {
		t.Fatal("half of a refused acknowledgement was taken")
	}
	if r := ack(true, command.Ack{Stream: "events/a/b", Offset: 2}); r.Refusal != nil || !r.NextWake || r.Subscription.Generation != 2 {
		t.Fatalf("%+v", r)
	}
	if r := ack(true); !errors.Is(r.Refusal, event.ErrWakeFenced) {
		t.Fatalf("the old generation went on: %+v", r)
	}
	woken = m.do(t, command.ClaimWake{ID: "u", Worker: "w2"})[0].Subscription
	if r := ack(true, command.Ack{Stream: "events/old", Offset: 2}); r.Refusal != nil || r.NextWake || r.Subscription.WakeID != "" {
		t.Fatalf("%+v", r)
	}
	if r := m.do(t, command.ClaimWake{ID: "u", Worker: "w1"})[0]; !errors.Is(r.Refusal, event.ErrNothingPending) {
		t.Fatalf("%+v", r)
	}
}

// TestWakeExpires: a consumer loses its wake when its lease is over by the log's clock, and not earlier. Then the next
// wake begins.
func TestWakeExpires(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	config := command.SubscriptionConfig{Type: command.SubscriptionWebhook, Streams: []event.StreamName{"a"}, URL: "https://h", LeaseMs: 1000}
	m.Apply(lawEntry(1, 5000, command.LeaderStart{Term: 1}))
	m.Apply(lawEntry(2, 5000, &command.CreateStream{Name: "a", ContentType: "text/plain"}))
	m.Apply(lawEntry(3, 5000, &command.Subscribe{ID: "u", Config: config}))
	m.Apply(lawEntry(4, 5000, &command.AppendStream{Name: "a", ContentType: "text/plain", Messages: message("one")}))
	if w := m.WokenWebhooks(); len(w) != 1 || w[0].Generation != 1 {
		t.Fatalf("%+v", w)
	}
	for i, now := range []event.Time{5999, 6000} {
		r := m.Apply(lawEntry(uint64(5+i), now, command.ExpireWake{ID: "u", Generation: 1})).([]command.Result)[0]
		if stale := errors.Is(r.Refusal, event.ErrStaleVerdict); stale != (now < 6000) {
			t.Fatalf("at %d: %+v", now, r)
		}
	}
	if w := m.WokenWebhooks(); len(w) != 1 || w[0].Generation != 2 {
		t.Fatalf("%+v", w)
	}
}

// A stream whose time is over stays in the state until the leader's verdict. A subscription that names it in this time has
// nothing to deliver, also after a restart. An earlier subscription still has its messages.
func TestSubscriptionToAnExpiredStream(t *testing.T) {
	t.Parallel()
	config := command.SubscriptionConfig{Type: command.SubscriptionPullWake, Streams: []event.StreamName{"a"}, WakeStream: "wakes", LeaseMs: 1000}
	everywhere(t, func(m *machine) {
		m.doAt(noon, &command.Subscribe{ID: "early", Config: config}, &command.CreateStream{Name: "a", ExpiresAt: new(noon + 1), Messages: message("one")})
		m.doAt(noon+1, &command.Subscribe{ID: "late", Config: config})
	}, func(m *machine, where string) {
		if early, late := m.subscription(t, "early").Streams[0], m.subscription(t, "late").Streams[0]; early.Tail != 1 || late.Tail != 0 {
			t.Errorf("%s: the early one has %+v, and the late one %+v", where, early, late)
		}
		if r := m.do(t, command.ClaimWake{ID: "late", Worker: "w"})[0]; !errors.Is(r.Refusal, event.ErrNothingPending) {
			t.Errorf("%s: a worker gets %v", where, r.Refusal)
		}
	})
}

func TestMatchSegments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"a/*", "a/b", true}, {"a/*", "a", false}, {"a/*", "a/b/c", false}, {"**", "a/b", true}, {"a/**", "a", true},
		{"a/**/z", "a/z", true}, {"a/**/z", "a/b/c/z", true}, {"a/**/z", "a/b/c", false}, {"*", "a", true}, {"a", "a", true}, {"a", "b", false},
	} {
		if got := stored.MatchSegments(stored.Segments(c.pattern), stored.Segments(c.name)); got != c.want {
			t.Errorf("%s with %s: %v", c.pattern, c.name, got)
		}
	}
}

// TestMatchSegmentsOfAnyPattern compares the result with a simple implementation whose time is not limited.
func TestMatchSegmentsOfAnyPattern(t *testing.T) {
	t.Parallel()
	var matches func(pattern, path []string) bool
	matches = func(pattern, path []string) bool {
		switch {
		case len(pattern) == 0:
			return len(path) == 0
		case pattern[0] == "**":
			return matches(pattern[1:], path) || len(path) > 0 && matches(pattern, path[1:])
		}
		return len(path) > 0 && (pattern[0] == "*" || pattern[0] == path[0]) && matches(pattern[1:], path[1:])
	}
	rapid.Check(t, func(t *rapid.T) {
		pattern := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "*", "**"}), 0, 7).Draw(t, "pattern")
		path := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b"}), 0, 8).Draw(t, "path")
		if got, want := stored.MatchSegments(pattern, path), matches(pattern, path); got != want {
			t.Fatalf("%v with %v: %v", pattern, path, got)
		}
	})
	if name := strings.Repeat("a/", event.MaxStreamNameBytes/2-1) + "c"; stored.MatchSegments(stored.Segments(strings.Repeat("**/a/", 100)+"b"), stored.Segments(name)) {
		t.Error("matched")
	}
}

// TestEntryFitsTheFlush: if [command.Cost] allows commands in one entry, their changes fit into one flush transaction,
// for any subscriptions.
func TestEntryFitsTheFlush(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	long := strings.Repeat("d", command.MaxSubscriptionBytes-100)
	for i := range command.MaxSubscriptions {
		cfg := command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "**", URL: "https://h", LeaseMs: 1000, Description: long}
		if r := m.do(t, &command.Subscribe{ID: command.SubscriptionID(fmt.Sprint("u", i)), Config: cfg})[0]; r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	m.flushNow(t)
	var commands []command.Command
	for i, cost := 0, 0; ; i++ {
		name := event.StreamName(fmt.Sprintf("%d%s", i, strings.Repeat("n", event.MaxStreamNameBytes-8)))
		c := &command.CreateStream{Name: name, ContentType: "text/plain", Messages: message("one")}
		if cost += command.Cost(command.Encode(nil, c)); cost > command.MaxEntryCost {
			break
		}
		commands = append(commands, c)
	}
	for _, r := range m.do(t, commands...) {
		if r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	if w := m.WokenWebhooks(); len(w) != command.MaxSubscriptions || len(w[0].Streams) != len(commands) {
		t.Fatalf("%d woken, %d streams, %d commands", len(w), len(w[0].Streams), len(commands))
	}
	m.state.Mu.RLock()
	bytes := m.state.Active.Bytes
	m.state.Mu.RUnlock()
	if bytes > command.MaxEntryCost+1<<20 {
		t.Errorf("an entry of %d commands writes %d bytes", len(commands), bytes)
	}
	m.flushNow(t)
}
