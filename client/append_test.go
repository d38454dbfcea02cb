package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// TestAppendRequest: the request has the exact bytes of the events and the headers of the batch.
func TestAppendRequest(t *testing.T) {
	t.Parallel()
	epoch := event.Epoch(3)
	b := withExpect(withProducer(batch(0)), 5)
	b.Epoch = &epoch
	b.Run = "a b/ü"
	b.Events = []event.Event{{Raw: []byte(`{"type":"RAW","event":12345678901234567890}`)}, {Raw: []byte(`{"type":"CUSTOM","name":"\ud83d"}`)}}
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if want := `[{"type":"RAW","event":12345678901234567890},{"type":"CUSTOM","name":"\ud83d"}]`; string(body) != want {
			t.Errorf("body %s", body)
		}
		if r.Method != "POST" || r.URL.EscapedPath() != "/v1/runs/a%20b%2F%C3%BC/events" {
			t.Errorf("%s %s", r.Method, r.URL.EscapedPath())
		}
		for name, want := range map[string]string{
			"Run-Epoch": "3", "Expected-Offset": "5", "Producer-Id": "p", "Producer-Epoch": "1", "Producer-Seq": "7", "Content-Type": "application/json",
		} {
			if got := r.Header.Get(name); got != want {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
		w.Header().Set("Runlog-Token", "42")
		appended(5, 7, false)(w, r)
	}))
	got, err := c.Append(context.Background(), b)
	if want := (client.Appended{FirstOffset: 5, Tail: 7, Token: "42"}); err != nil || got != want {
		t.Fatalf("%+v, %v", got, err)
	}
}

// TestAppendMovesOn: after a failure that wrote nothing, every append goes to the next server.
func TestAppendMovesOn(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]http.HandlerFunc{
		"unavailable": refuse(http.StatusServiceUnavailable, "unavailable", nil),
		"overloaded":  refuse(http.StatusTooManyRequests, "overloaded", nil),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClient(t, deadServer(t), serve(t, first), serve(t, appended(0, 1, false)))
			if got, err := c.Append(context.Background(), batch(1)); err != nil || got.Tail != 1 {
				t.Fatalf("%+v, %v", got, err)
			}
		})
	}
}

// TestAppendStays: the client stays with the server that responded.
func TestAppendStays(t *testing.T) {
	t.Parallel()
	var first, second atomic.Int64
	c := newClient(t,
		serve(t, counted(&first, refuse(http.StatusServiceUnavailable, "unavailable", nil))),
		serve(t, counted(&second, appended(0, 1, false))))
	for range 3 {
		if _, err := c.Append(context.Background(), batch(1)); err != nil {
			t.Fatal(err)
		}
	}
	if first.Load() != 1 || second.Load() != 3 {
		t.Fatalf("%d requests to the first, %d to the second", first.Load(), second.Load())
	}
}

// TestAppendUnknown: an append that may have been written is not retried if it has neither producer headers nor
// an expected offset.
func TestAppendUnknown(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]http.HandlerFunc{
		"hang up": hangUp,
		"504":     refuse(http.StatusGatewayTimeout, "outcome_unknown", nil),
		"500":     refuse(http.StatusInternalServerError, "internal", nil),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var second atomic.Int64
			c := newClient(t, serve(t, first), serve(t, counted(&second, appended(0, 1, false))))
			_, err := c.Append(context.Background(), batch(1))
			if !errors.Is(err, client.ErrOutcomeUnknown) || second.Load() != 0 {
				t.Fatalf("%v after %d requests to the second server", err, second.Load())
			}
		})
	}
}

// TestAppendRepeats: an append with producer headers is retried and returns the response to the first write.
func TestAppendRepeats(t *testing.T) {
	t.Parallel()
	c := newClient(t, serve(t, hangUp), serve(t, appended(4, 5, true)))
	got, err := c.Append(context.Background(), withProducer(batch(1)))
	if err != nil || !got.Duplicate || got.FirstOffset != 4 {
		t.Fatalf("%+v, %v", got, err)
	}
}

// TestAppendResolves: after an unknown outcome, an offset conflict may come from the same append. The stored
// events at that offset show whether it does.
func TestAppendResolves(t *testing.T) {
	t.Parallel()
	written := func(raw string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				refuse(http.StatusConflict, event.CodeOffsetConflict, map[string]any{"expected": 2, "tail": 3})(w, r)
				return
			}
			if r.URL.Query().Get("from") != "2" || r.URL.Query().Get("consistency") != "linearizable" {
				t.Errorf("query %s", r.URL.RawQuery)
			}
			io.WriteString(w, `{"events":[{"offset":2,"epoch":0,"time":1,"event":`+raw+`}],"tail":3,"ended":false}`)
		}
	}
	b := withExpect(batch(1), 2)

	c := newClient(t, serve(t, hangUp), serve(t, written(string(b.Events[0].Raw))))
	got, err := c.Append(context.Background(), b)
	if err != nil || !got.Duplicate || got.FirstOffset != 2 || got.Tail != 3 {
		t.Fatalf("ours: %+v, %v", got, err)
	}

	c = newClient(t, serve(t, hangUp), serve(t, written(`{"type":"CUSTOM","name":"another"}`)))
	if _, err = c.Append(context.Background(), b); !errors.Is(err, event.ErrOffsetConflict) {
		t.Fatalf("another's: %v", err)
	}

	c = newClient(t, serve(t, written(string(b.Events[0].Raw))))
	if _, err = c.Append(context.Background(), b); !errors.Is(err, event.ErrOffsetConflict) || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatalf("without an unknown outcome before: %v", err)
	}
}

// TestAppendFencedAfterUnknown: the cluster checks the epoch before the producer. So a retry that is fenced
// does not show whether the first attempt was written.
func TestAppendFencedAfterUnknown(t *testing.T) {
	t.Parallel()
	c := newClient(t, serve(t, hangUp), serve(t, refuse(http.StatusConflict, event.CodeFenced, map[string]any{"epoch": 1, "currentEpoch": 2})))
	_, err := c.Append(context.Background(), withProducer(batch(1)))
	if !errors.Is(err, event.ErrFenced) || !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}

// TestAppendGivesUp: if no server responds, the call returns within 5 s, and its error says that nothing was written.
func TestAppendGivesUp(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		c := b.client(b.deadServer(), "http://also-dead:80")
		began := time.Now()
		_, err := c.Append(context.Background(), batch(1))
		if took := time.Since(began); !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) || took >= 5*time.Second {
			t.Fatalf("after %v: %v", took, err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if _, err := c.Append(ctx, batch(1)); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	})
}

// TestAppendHungServer: a server that hangs costs only one attempt if the append can be retried.
func TestAppendHungServer(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		hang := func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body) // the server notices a closed connection only once it reads nothing
			<-r.Context().Done()
		}
		c := b.client(b.serve(hang), b.serve(appended(0, 1, true)))
		if got, err := c.Append(context.Background(), withProducer(batch(1))); err != nil || got.Tail != 1 {
			t.Fatalf("%+v, %v", got, err)
		}
		if _, err := b.client(b.serve(hang)).Append(context.Background(), withProducer(batch(1))); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
	})
}
