package client_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/mocknode"
)

// serve starts a server with the test's handler and returns its URL.
func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(typed(mocknode.WithLevel(h)))
	t.Cleanup(func() {
		s.CloseClientConnections() // Close would wait for an open stream of appends
		s.Close()
	})
	return s.URL
}

// typed gives a stream the Content-Type that a node sends.
func typed(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept") == "text/event-stream" {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		h(w, r)
	}
}

// deadServer returns the URL of a server that refuses connections. The port of a closed server would not do, because the
// server of another test can get it.
func deadServer(t *testing.T) string {
	t.Helper()
	addr, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	return "http://" + addr
}

// hangUp reads the request, then closes the connection without a response.
func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// counted counts the requests that h gets.
func counted(n *atomic.Int64, h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		n.Add(1)
		h(w, r)
	}
}

// reply responds with JSON.
func reply(status int, v any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		json.NewEncoder(w).Encode(v)
	}
}

// refuse responds with a problem that has this code.
func refuse(status int, code string, fields map[string]any) http.HandlerFunc {
	body := map[string]any{"type": "urn:runlog:problem:" + code, "title": code, "status": status, "code": code}
	maps.Copy(body, fields)
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		json.NewEncoder(w).Encode(body)
	}
}

// appended responds to an append like a cluster.
func appended(first, tail int, duplicate bool) http.HandlerFunc {
	return reply(http.StatusOK, map[string]any{"firstOffset": first, "tail": tail, "duplicate": duplicate})
}

// newClient returns a client whose time limits do not pass. A test that needs one to pass runs in a [bubble].
func newClient(t *testing.T, servers ...string) *client.Client {
	t.Helper()
	return connect(t, client.Config{Servers: servers, RetryFor: await.Limit, AttemptTimeout: time.Minute})
}

func connect(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// batch is an append of n events to run r.
func batch(n int) event.Batch {
	b := event.Batch{Run: "r"}
	for i := range n {
		b.Events = append(b.Events, event.Event{Raw: fmt.Appendf(nil, `{"type":"CUSTOM","name":"n","value":%d}`, i)})
	}
	return b
}

func withProducer(b event.Batch) event.Batch {
	b.Producer = &event.Producer{ID: "p", Epoch: 1, Seq: 7}
	return b
}

func withExpect(b event.Batch, at event.Offset) event.Batch {
	b.Expect = &at
	return b
}
