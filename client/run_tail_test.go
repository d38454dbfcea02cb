package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// stream responds like a node with a run of n events, of which the last is terminal. It breaks each connection
// after cut events, in the middle of the next one. It records how each connection began.
type stream struct {
	n, cut int

	mu     sync.Mutex
	starts []string
}

func rawEvent(i, n int) string {
	if i == n-1 {
		return `{"type":"RUN_FINISHED","threadId":"t","runId":"r"}`
	}
	return fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, i)
}

func (s *stream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	from, _ := strconv.Atoi(r.URL.Query().Get("from"))
	start := "from " + r.URL.Query().Get("from")
	if id := r.Header.Get("Last-Event-ID"); id != "" {
		from, _ = strconv.Atoi(id)
		from++
		start = "after " + id
	}
	s.mu.Lock()
	s.starts = append(s.starts, start)
	s.mu.Unlock()
	if from >= s.n {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprint(w, "retry: 1000\n\n: hello\n\n")
	for i := from; i < s.n; i++ {
		if i == from+s.cut {
			fmt.Fprintf(w, "id: %d\ndata: {\"type\":\"CUS", i)
			return
		}
		fmt.Fprintf(w, "id: %d\ndata: %s\n\n", i, rawEvent(i, s.n))
	}
}

func offsets(t *testing.T, c *client.Client, from event.Offset) (got []event.Offset, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	defer cancel()
	for rec, e := range c.Tail(ctx, "r", from) {
		if e != nil {
			return got, e
		}
		got = append(got, rec.Offset)
	}
	return got, nil
}

func wantDense(t *testing.T, got []event.Offset, from, n int) {
	t.Helper()
	if len(got) != n-from {
		t.Fatalf("%d records, want %d", len(got), n-from)
	}
	for i, o := range got {
		if int(o) != from+i {
			t.Fatalf("offset %d at place %d", o, i)
		}
	}
}

// TestTailExactlyOnce: each event comes once and in order, although connections break and some servers are
// down.
func TestTailExactlyOnce(t *testing.T) {
	t.Parallel()
	s := &stream{n: 20, cut: 3}
	c := newClient(t, deadServer(t), serve(t, s.ServeHTTP), serve(t, s.ServeHTTP))
	got, err := offsets(t, c, 2)
	if err != nil {
		t.Fatal(err)
	}
	wantDense(t, got, 2, 20)
	if s.starts[0] != "from 2" || s.starts[1] != "after 4" || s.starts[2] != "after 7" {
		t.Errorf("connections began %v", s.starts)
	}
}

// TestTailBytes: an event arrives with its exact bytes.
func TestTailBytes(t *testing.T) {
	t.Parallel()
	const raw = `{"type":"RUN_ERROR", "message":"12345678901234567890 \ud83d ü", "x": 12345678901234567890}`
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "id: 0\ndata: %s\n\n", raw)
	}))
	n := 0
	for rec, err := range c.Tail(context.Background(), "r", 0) {
		if err != nil || string(rec.Raw) != raw {
			t.Fatalf("%s, %v", rec.Raw, err)
		}
		n++
	}
	if n != 1 {
		t.Fatalf("%d records", n)
	}
}

// TestTailAtEnd: a tail that starts at the end of an ended run ends at once.
func TestTailAtEnd(t *testing.T) {
	t.Parallel()
	s := &stream{n: 5, cut: 100}
	got, err := offsets(t, newClient(t, serve(t, s.ServeHTTP)), 5)
	if err != nil || len(got) != 0 {
		t.Fatalf("%v, %v", got, err)
	}
}

// TestTailWrapped: the client cannot see the terminal event of a run of wrapped records. The tail ends because
// the next connection gets the status 204.
func TestTailWrapped(t *testing.T) {
	t.Parallel()
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Last-Event-ID") == "0" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		fmt.Fprint(w, "id: 0\ndata: {\"v\":1,\"seq\":0,\"chunk\":{\"type\":\"RUN_ERROR\",\"message\":\"x\"}}\n\n")
	}))
	got, err := offsets(t, c, 0)
	if err != nil {
		t.Fatal(err)
	}
	wantDense(t, got, 0, 1)
}

// TestTailRepeats: events that a server sends again are skipped.
func TestTailRepeats(t *testing.T) {
	t.Parallel()
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		for i := range 3 {
			fmt.Fprintf(w, "id: %d\ndata: %s\n\n", i, rawEvent(i, 5))
		}
		for i := 1; i < 5; i++ {
			fmt.Fprintf(w, "id: %d\ndata: %s\n\n", i, rawEvent(i, 5))
		}
	}))
	got, err := offsets(t, c, 0)
	if err != nil {
		t.Fatal(err)
	}
	wantDense(t, got, 0, 5)
}

// TestTailSkips: if a server skips an event, the client connects to another server.
func TestTailSkips(t *testing.T) {
	t.Parallel()
	s := &stream{n: 4, cut: 100}
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "id: 2\ndata: %s\n\n", rawEvent(2, 4))
	}), serve(t, s.ServeHTTP))
	got, err := offsets(t, c, 0)
	if err != nil {
		t.Fatal(err)
	}
	wantDense(t, got, 0, 4)
}

// TestTailRefused: a refusal ends the tail, and the client does not ask another server.
func TestTailRefused(t *testing.T) {
	t.Parallel()
	for code, status := range map[string]int{event.CodeRunNotFound: 404, event.CodeOffsetOutOfRange: 416, event.CodeRunDeleted: 410} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			var second atomic.Int64
			c := newClient(t, serve(t, refuse(status, code, map[string]any{"tail": 3})), serve(t, counted(&second, hangUp)))
			_, err := offsets(t, c, 9)
			if !errors.Is(err, fields[code].is) || second.Load() != 0 {
				t.Fatalf("%v after %d requests to the second server", err, second.Load())
			}
		})
	}
}

// TestTailGivesUp: without a working server the tail ends with ErrUnavailable. When its context ends, it
// returns that error.
func TestTailGivesUp(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		if _, err := offsets(t, b.client(b.deadServer()), 0); !errors.Is(err, client.ErrUnavailable) {
			t.Fatal(err)
		}
		c := b.client(b.serve(func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}))
		ctx, cancel := context.WithCancelCause(context.Background())
		why := errors.New("enough")
		time.AfterFunc(10*time.Millisecond, func() { cancel(why) })
		for _, err := range c.Tail(ctx, "r", 0) {
			if !errors.Is(err, why) {
				t.Fatal(err)
			}
		}
	})
}

// TestTailSilent: the client closes a connection on which nothing arrives, not even a heartbeat. Then it asks
// the next server.
func TestTailSilent(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		s := &stream{n: 3, cut: 100}
		silent := b.serve(func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		got, err := offsets(t, b.client(silent, b.serve(s.ServeHTTP)), 0)
		if err != nil {
			t.Fatal(err)
		}
		wantDense(t, got, 0, 3)
	})
}

// TestTailLeft: leaving the loop closes the connection.
func TestTailLeft(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{})
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "id: 0\ndata: %s\n\n", rawEvent(0, 9))
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		close(closed)
	}))
	for range c.Tail(context.Background(), "r", 0) {
		break
	}
	await.Receive(t, "the connection is closed", closed)
}
