package client_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

func want(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got\n  %s\nwant\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}

// briefly returns a context with a short deadline.
func briefly(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// unavailable responds with 503 like a node. Its Retry-After is longer than the deadline of briefly. So the client
// has no attempt in progress when the deadline passes.
func unavailable(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Retry-After", "1")
	refuse(http.StatusServiceUnavailable, "unavailable", nil)(w, r)
}

const a1, a2, a3 = `[{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"1"}]`,
	`[{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"2"}]`,
	`[{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"3"}]`

// TestHandleAppend: each write has the epoch and the next sequence number. If a server is down, the next one
// gets it.
func TestHandleAppend(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	h := start(t, newClient(t, deadServer(t), serve(t, f.ServeHTTP)))
	for i, e := range []event.Event{text("1"), text("2")} {
		done, err := h.Append(t.Context(), e)
		if err != nil || done.FirstOffset != event.Offset(1+i) {
			t.Fatalf("%+v, %v", done, err)
		}
	}
	want(t, f.writes(), "1/0 "+a1, "1/1 "+a2)
	if h.Epoch() != 1 || h.Run().ThreadID != "t" || h.Run().Open.ToolCalls[0] != "c1" {
		t.Errorf("%+v", h.Run())
	}
}

// TestHandleSettles: events of unknown outcome are sent again unchanged before any other write. Events that
// were definitely not written are not sent again. This includes events whose write had to wait for the
// unsettled ones.
func TestHandleSettles(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		f := newFakeRun()
		h := start(t, b.client(b.serve(f.ServeHTTP)))
		f.fault("POST events", refuse(http.StatusGatewayTimeout, "outcome_unknown", nil))
		if _, err := h.Append(briefly(t), text("1")); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		f.fault("POST events", unavailable)
		if _, err := h.Append(briefly(t), text("2")); !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) || !strings.Contains(err.Error(), "earlier write") {
			t.Fatal(err)
		}
		for _, w := range f.writes() {
			if w != "1/0 "+a1 {
				t.Fatalf("wrote %s before the first was settled", w)
			}
		}
		n := len(f.writes())
		f.fault("POST events", nil)
		if _, err := h.Append(t.Context(), text("3")); err != nil {
			t.Fatal(err)
		}
		want(t, f.writes()[n:], "1/0 "+a1, "1/1 "+a3)

		f.fault("POST events", unavailable)
		if _, err := h.Append(briefly(t), text("1")); !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		f.fault("POST events", nil)
		if _, err := h.Append(t.Context(), text("2")); err != nil {
			t.Fatal(err)
		}
		if w := f.writes(); w[len(w)-1] != "1/2 "+a2 {
			t.Errorf("wrote %s", w[len(w)-1])
		}
	})
}

// TestHandleRefusedAfterUnknown: after an unknown outcome, a refusal is definite only if it proves that nothing
// was written. A refusal because of the epoch does not prove it.
func TestHandleRefusedAfterUnknown(t *testing.T) {
	t.Parallel()
	for code, unknown := range map[string]bool{"run_ended": false, "invalid_event": false, "fenced": true} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			f := newFakeRun()
			h := start(t, newClient(t, serve(t, f.ServeHTTP)))
			first := true
			f.fault("POST events", func(w http.ResponseWriter, r *http.Request) {
				if first {
					first = false
					refuse(http.StatusGatewayTimeout, "outcome_unknown", nil)(w, r)
					return
				}
				refuse(http.StatusConflict, code, nil)(w, r)
			})
			_, err := h.Append(t.Context(), text("1"))
			var refusal event.Refusal
			if !errors.As(err, &refusal) || refusal.Code() != code || errors.Is(err, client.ErrOutcomeUnknown) != unknown {
				t.Fatal(err)
			}
			f.fault("POST events", nil)
			if _, err := h.Append(t.Context(), text("2")); err != nil {
				t.Fatal(err)
			}
			if w := f.writes(); w[len(w)-1] != "1/0 "+a2 {
				t.Errorf("wrote %s", w[len(w)-1])
			}
		})
	}
}

// TestHandleContext: the context ends with the reason that the handle learns, from any kind of response.
func TestHandleContext(t *testing.T) {
	t.Parallel()
	fenced := refuse(http.StatusConflict, "fenced", map[string]any{"epoch": 1, "currentEpoch": 2})
	ended := refuse(http.StatusConflict, "run_ended", map[string]any{"terminalOffset": 9})
	for name, c := range map[string]struct {
		kind  string
		fault http.HandlerFunc
		why   error
	}{
		"fenced renewal": {"PUT lease", fenced, event.ErrFenced},
		"fenced append":  {"POST events", fenced, event.ErrFenced},
		"ended renewal":  {"PUT lease", ended, event.ErrRunEnded},
		"ended append":   {"POST events", ended, event.ErrRunEnded},
		"fenced release": {"DELETE lease", fenced, event.ErrFenced},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeRun()
			h := start(t, newClient(t, serve(t, f.ServeHTTP)))
			f.fault(c.kind, c.fault)
			switch c.kind {
			case "POST events":
				if _, err := h.Append(t.Context(), text("1")); !errors.Is(err, c.why) {
					t.Error(err)
				}
			case "DELETE lease":
				if err := h.Release(t.Context(), nil); !errors.Is(err, c.why) {
					t.Error(err)
				}
			}
			<-h.Context().Done()
			if why := context.Cause(h.Context()); !errors.Is(why, c.why) {
				t.Errorf("the work ended because: %v", why)
			}
			h.Close()
		})
	}
}

// TestHandleCancelled: after a cancel request the host can still write, and its lease is renewed until the run
// ends.
func TestHandleCancelled(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		f := newFakeRun()
		h := start(t, b.client(b.serve(f.ServeHTTP)))
		f.mu.Lock()
		f.cancel = true
		f.mu.Unlock()
		<-h.Context().Done()
		if why := context.Cause(h.Context()); !errors.Is(why, client.ErrCancelRequested) {
			t.Fatal(why)
		}
		f.await(t, "PUT lease")
		f.await(t, "PUT lease")
		for range 2 {
			done, err := h.Finish(t.Context(), client.Cancelled)
			if err != nil || done.FirstOffset != 1 {
				t.Fatalf("%+v, %v", done, err)
			}
		}
		want(t, f.writes(), `1/0 [{"type":"RUN_FINISHED","threadId":"t","runId":"r","outcome":{"type":"cancelled"}}]`)
		h.Close() // returns, because the renewals have ended
	})
}

// TestHandleFinishUnknown: a Finish of unknown outcome can be called again, and the terminal event is written
// once.
func TestHandleFinishUnknown(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		f := newFakeRun()
		h := start(t, b.client(b.serve(f.ServeHTTP)))
		f.fault("POST events", hangUp)
		if _, err := h.Fail(briefly(t), event.RunError{Message: "no", Code: "x"}); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		f.fault("POST events", nil)
		if _, err := h.Fail(t.Context(), event.RunError{Message: "no", Code: "x"}); err != nil {
			t.Fatal(err)
		}
		if f.appends != 1 {
			t.Errorf("written %d times", f.appends)
		}
		for _, w := range f.writes() {
			if w != `1/0 [{"type":"RUN_ERROR","message":"no","code":"x"}]` {
				t.Error(w)
			}
		}
	})
}

// TestHandleRelease: the request has the takeover window. After the release nothing is renewed.
func TestHandleRelease(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	h := start(t, newClient(t, serve(t, f.ServeHTTP)))
	window := int64(5000)
	if err := h.Release(t.Context(), &window); err != nil {
		t.Fatal(err)
	}
	h.Close()
	if why := context.Cause(h.Context()); !errors.Is(why, client.ErrReleased) {
		t.Error(why)
	}
}

// TestHandleSurvivesOutage: renewals continue after a time without any server.
func TestHandleSurvivesOutage(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		f := newFakeRun()
		h := start(t, b.client(b.serve(f.ServeHTTP)))
		f.fault("PUT lease", hangUp)
		f.await(t, "PUT lease")
		f.await(t, "PUT lease")
		f.fault("PUT lease", nil)
		f.await(t, "PUT lease")
		if h.Context().Err() != nil {
			t.Error(context.Cause(h.Context()))
		}
	})
}

// TestTakeover: the takeover waits until the old lease has expired, with one Idempotency-Key for all attempts.
// The handle writes at the new epoch.
func TestTakeover(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	held := 3
	keys := map[string]bool{}
	f.fault("POST lease", func(w http.ResponseWriter, r *http.Request) {
		keys[r.Header.Get("Idempotency-Key")] = true
		if held--; held == 0 {
			delete(f.faults, "POST lease")
		}
		refuse(http.StatusConflict, "lease_held", map[string]any{"holder": "h1"})(w, r)
	})
	h, err := newClient(t, serve(t, f.ServeHTTP)).Takeover(t.Context(), "r", client.Takeover{Holder: "h2", LeaseMs: 300, Wait: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if h.Epoch() != 2 || h.Run().Tail != 1 || len(keys) != 1 {
		t.Errorf("%+v, %d keys", h.Run(), len(keys))
	}
	if _, err := h.Finish(t.Context(), client.Finished{Result: []byte(`{"n":1}`)}); err != nil {
		t.Fatal(err)
	}
	want(t, f.writes(), `2/0 [{"type":"RUN_FINISHED","threadId":"t","runId":"r","result":{"n":1}}]`)
}

// TestTakeoverRefused: without a wait, a live lease makes the takeover fail at once.
func TestTakeoverRefused(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	f.fault("POST lease", refuse(http.StatusConflict, "lease_held", map[string]any{"holder": "h1"}))
	_, err := newClient(t, serve(t, f.ServeHTTP)).Takeover(t.Context(), "r", client.Takeover{Holder: "h2"})
	var held *event.LeaseHeld
	if !errors.As(err, &held) || held.Holder != "h1" {
		t.Fatal(err)
	}
}
