package client_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// fakeRun is a server with one leased run. It records all requests. If a fault is set, the fault responds
// instead.
type fakeRun struct {
	mu        sync.Mutex
	asked     []string // "POST /events 1/0 [bodies]"
	appends   int
	tail      int
	stored    []json.RawMessage // the newest of the run's events
	epoch     int
	cancel    bool
	faults    map[string]http.HandlerFunc // the key is the method and the last path element
	responded chan string                 // gets every entry of asked
}

func newFakeRun() *fakeRun {
	return &fakeRun{epoch: 1, tail: 1, stored: []json.RawMessage{[]byte(`{"type":"RUN_STARTED"}`)}, faults: map[string]http.HandlerFunc{}, responded: make(chan string, 1000)}
}

// fault sets the response to one kind of request. nil restores the normal response.
func (f *fakeRun) fault(kind string, h http.HandlerFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults[kind] = h
}

func (f *fakeRun) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	kind := r.Method + " " + r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	if kind == "POST cancels" { // it is rejected, so only renewals and appends tell of a cancel
		refuse(http.StatusNotFound, "not_found", nil)(w, r)
		return
	}
	f.mu.Lock()
	fault := f.faults[kind]
	f.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	line := fmt.Sprintf("%s %s/%s %s", kind, r.Header.Get("Run-Epoch"), r.Header.Get("Producer-Seq"), body)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, line)
	defer func() { f.responded <- line }()
	if fault != nil {
		fault(w, r)
		return
	}
	f.respond(w, r, kind, body)
}

func (f *fakeRun) respond(w http.ResponseWriter, r *http.Request, kind string, body []byte) {
	lease := map[string]any{"holder": "h1", "leaseMs": 300, "state": "held"}
	run := map[string]any{"runId": "r", "threadId": "t", "status": "running", "epoch": f.epoch, "tail": f.tail, "lease": lease,
		"open": map[string]any{"messages": []string{}, "toolCalls": []string{"c1"}}}
	switch kind {
	case "POST runs":
		run["created"] = true
		reply(http.StatusCreated, run)(w, r)
	case "GET r":
		reply(http.StatusOK, run)(w, r)
	case "POST lease":
		f.epoch++
		run["epoch"], run["expiresInMs"] = f.epoch, 300
		reply(http.StatusOK, run)(w, r)
	case "PUT lease":
		reply(http.StatusOK, map[string]any{"epoch": f.epoch, "expiresInMs": 300, "cancelRequested": f.cancel})(w, r)
	case "DELETE lease":
		w.WriteHeader(http.StatusNoContent)
	case "POST events":
		var events []json.RawMessage
		if err := json.Unmarshal(body, &events); err != nil {
			panic(err)
		}
		if expected := r.Header.Get("Expected-Offset"); expected != "" && expected != strconv.Itoa(f.tail) {
			at, _ := strconv.Atoi(expected)
			refuse(http.StatusConflict, "offset_conflict", map[string]any{"expected": at, "tail": f.tail})(w, r)
			return
		}
		f.appends++
		f.stored = append(f.stored, events...)
		f.tail += len(events)
		reply(http.StatusOK, map[string]any{"firstOffset": f.tail - len(events), "tail": f.tail, "cancelRequested": f.cancel})(w, r)
	case "GET events":
		from, _ := strconv.Atoi(r.URL.Query().Get("from"))
		page := []map[string]any{}
		for i, e := range f.stored[from-f.tail+len(f.stored):] {
			page = append(page, map[string]any{"offset": from + i, "epoch": f.epoch, "event": e})
		}
		reply(http.StatusOK, map[string]any{"events": page, "tail": f.tail})(w, r)
	default:
		panic(kind)
	}
}

// writes returns all appends so far.
func (f *fakeRun) writes() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []string
	for _, a := range f.asked {
		if s, ok := strings.CutPrefix(a, "POST events "); ok {
			list = append(list, s)
		}
	}
	return list
}

// await waits for a request that begins with this text.
func (f *fakeRun) await(t *testing.T, prefix string) string {
	t.Helper()
	for {
		if s := await.Receive(t, "the server is asked for "+prefix, f.responded); strings.HasPrefix(s, prefix) {
			return s
		}
	}
}

// text returns an event with this text.
func text(s string) event.Event {
	return event.Event{Raw: fmt.Appendf(nil, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":%q}`, s)}
}

// start returns a handle on the run of a [fakeRun].
func start(t *testing.T, c *client.Client) *client.Handle {
	t.Helper()
	h, err := c.Start(t.Context(), client.NewRun{RunID: "r", ThreadID: "t", Holder: "h1", LeaseMs: 300})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Close)
	return h
}
