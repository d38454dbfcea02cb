package apitest

import (
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	h := start(t)
	if r := h.must(200, "GET", "/v1/changes", ""); string(r.body) != `{"changes":[],"first":0,"tail":0,"next":0}` {
		t.Error(r)
	}
	live := h.sse("/v1/changes?from=tail")
	h.append("a", startIn("t"), finished())
	for id, want := range []string{`"change":"created","runId":"a","threadId":"t"`, `"change":"ended","runId":"a"`} {
		if f := live.event(); f.id != strconv.Itoa(id) || !strings.Contains(f.data, want) {
			t.Error(f)
		}
	}
	if f := h.sse("/v1/changes?from=0", "Last-Event-ID", "0").event(); f.id != "1" {
		t.Error(f)
	}
	r := h.must(200, "GET", "/v1/changes?after=0&limit=5", "")
	var page struct {
		Changes []struct {
			Offset event.Offset
			event.Change
		}
		First, Tail event.Offset
	}
	if err := json.Unmarshal(r.body, &page); err != nil || len(page.Changes) != 1 || page.Changes[0].Offset != 1 || page.Changes[0].Change.Change != event.ChangeEnded || page.Tail != 2 {
		t.Error(err, r)
	}
	lines := h.open("/v1/changes?live=false", "Accept", "application/x-ndjson")
	if b, err := io.ReadAll(lines.r); err != nil || strings.Count(string(b), "\n") != 2 {
		t.Errorf("%v %q", err, b)
	}
	lines = h.open("/v1/changes?limit=1", "Accept", "application/x-ndjson")
	if b, err := io.ReadAll(lines.r); err != nil || strings.Count(string(b), "\n") != 1 {
		t.Errorf("%v %q", err, b)
	}
	h.problem(416, "offset_out_of_range", "GET", "/v1/changes?from=3", "")
	h.node.skip(26 * time.Hour) // changes are kept for a day
	h.append("b", startIn("t"))
	for _, accept := range []string{"text/event-stream", "application/json", "application/x-ndjson"} {
		r := h.problem(410, "changes_gone", "GET", "/v1/changes?from=0", "", "Accept", accept)
		if r.json(t, "first") != 2.0 || r.json(t, "tail") != 3.0 {
			t.Error(r)
		}
	}
	for _, bad := range []string{"from=x", "from=tail&after=1", "limit=0", "limit=1001", "waitMs=60001", "live=x", "minOffset=1"} {
		h.problem(400, "bad_request", "GET", "/v1/changes?"+bad, "")
	}
}

func TestChangesLongPoll(t *testing.T) {
	t.Parallel()
	h := start(t)
	if r := h.must(200, "GET", "/v1/changes?from=0&waitMs=1", ""); r.json(t, "tail") != 0.0 {
		t.Error(r)
	}
	got := make(chan httpResponse, 1)
	go func() { got <- h.get("/v1/changes?from=0&waitMs=60000") }()
	h.awaitWatchers(changesWatch, 1)
	h.append("a", startIn("t"))
	if r := <-got; !strings.Contains(string(r.body), `"created"`) {
		t.Error(r)
	}
	go func() { got <- h.get("/v1/changes?from=1&waitMs=60000") }()
	h.awaitWatchers(changesWatch, 1)
	h.gw.Drain()
	if r := <-got; r.status != 200 || r.json(t, "tail") != 1.0 {
		t.Error(r)
	}
}

func TestChangesPassOverOthers(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("other", startIn("u"), finished())
	h.append("a", startIn("t"), finished())
	h.has(h.get("/v1/changes?threadPrefix=t&limit=1"), "changes.#.offset", "[2]", "next", "3")
	h.has(h.get("/v1/changes?threadPrefix=t&limit=1&partial=true"), "changes", "[]", "next", "1")
	h.has(h.get("/v1/changes?threadPrefix=u&from=2&waitMs=1"), "changes", "[]", "next", "4")
	if f := h.sse("/v1/changes?prefix=a").event(); f.id != "2" {
		t.Error(f)
	}
}

// subscribing is a node with subscriptions.
type subscribing struct{ *testNode }

func (n subscribing) WatchSubscriptions() gateway.Watch { return n.Machine.WatchSubscriptions() }
func (subscribing) Unserved(command.ReadyRuns) bool     { return false }

func (subscribing) Unclaimed(command.ReadyRuns) (uint64, bool) { return 0, false }
func (subscribing) Leads() bool                                { return true }

func TestSubscriptionToChanges(t *testing.T) {
	t.Parallel()
	n := newNode(t, event.LevelCurrent)
	h := serve(t, n, func(c *gateway.Config) { c.Subscriptions = subscribing{n} })
	put := func(status int, id, fields string) {
		t.Helper()
		h.must(status, "PUT", "/v1/stream/__ds/subscriptions/"+id, `{"type":"pull-wake","wake_stream":"wakes",`+fields+`}`)
	}
	put(400, "new", `"streams":["_runs"]`)
	put(400, "new", `"pattern":"_runs"`)
	put(201, "new", `"streams":["_runs","other"]`)
	h.node.commit(&command.Subscribe{ID: "old", Config: command.SubscriptionConfig{Type: command.SubscriptionPullWake, Pattern: "_runs", WakeStream: "wakes", LeaseMs: 30_000}})
	put(200, "old", `"pattern":"_runs"`)
}
