//go:build e2e

package crash

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// TestRestarts has several phases, each reported by its name (go test -v). One handle survives the restart of a node,
// of the leader and of all nodes. A phase that fails prevents the later ones, and every wait has a limit.
func TestRestarts(t *testing.T) {
	g := newGroup(t, 3)
	http.DefaultClient.CloseIdleConnections()
	before := runtime.NumGoroutine()
	web := &http.Client{Transport: &http.Transport{}}
	cl, err := client.New(client.Config{Servers: g.URLs(), HTTPClient: web})
	if err != nil {
		t.Fatal(err)
	}
	h, err := cl.Start(t.Context(), client.NewRun{RunID: "r", ThreadID: "t", Holder: "h", LeaseMs: 60_000})
	if err != nil {
		t.Fatal(err)
	}
	s := &restarts{g: g, web: web, cl: cl, h: h}
	for _, phase := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"the handle works", s.write},
		{"a node is restarted", func(t *testing.T) { s.restart(t, (s.leader()+1)%3) }},
		{"the leader is restarted", func(t *testing.T) { s.restart(t, s.leader()) }},
		{"all nodes are restarted", s.restartAll},
		{"nothing succeeds on a dead binding", s.superseded},
		{"everything is there, in pages", s.readBack},
		{"a fresh run begins with the transcript", s.rehydrate},
		{"nothing is left behind", func(t *testing.T) { s.leftOver(t, before) }},
	} {
		if !t.Run(phase.name, phase.run) {
			t.Fatalf("stopped after the phase %q", phase.name)
		}
	}
}

// restarts is the state that the phases share.
type restarts struct {
	g       *group
	web     *http.Client
	cl      *client.Client
	h       *client.Handle
	written []string
}

// settle makes a call and checks that it returns by itself, whichever nodes are down. Package client tests in virtual time
// how soon this is.
func settle(t *testing.T, what string, call func(context.Context) error) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	defer cancel()
	err := call(ctx)
	if ctx.Err() != nil {
		t.Fatalf("%s has not settled after %v: %v", what, await.Limit, err)
	}
	return err
}

func (s *restarts) append(t *testing.T) error {
	raw := fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, len(s.written))
	err := settle(t, "an append", func(ctx context.Context) error {
		_, err := s.h.Append(ctx, event.Event{Raw: []byte(raw)})
		return err
	})
	if err == nil || errors.Is(err, client.ErrOutcomeUnknown) { // the handle settles it before the next write
		s.written = append(s.written, raw)
	}
	return err
}

// write appends an event. On a busy machine, an election can take longer than one call tries.
func (s *restarts) write(t *testing.T) {
	await.NoError(t, "an append succeeds", func() error {
		err := s.append(t)
		if err != nil && !noResponse(err) {
			t.Fatal(err)
		}
		return err
	})
}

func noResponse(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
}

func (s *restarts) leader() int { return slices.Index(s.g.Nodes, s.g.Leader()) }

func (s *restarts) restart(t *testing.T, i int) {
	s.g.Nodes[i].Kill()
	s.write(t) // through the other nodes
	s.g.Restart(s.g.Nodes[i])
	s.write(t)
}

// restartAll: while all nodes are down, an append returns an error that says what is known. After the restart
// the same handle works, although all its connections were closed.
func (s *restarts) restartAll(t *testing.T) {
	for _, n := range s.g.Nodes {
		n.Kill()
	}
	if err := s.append(t); !noResponse(err) {
		t.Fatalf("without any node: %v", err)
	}
	s.g.Restart(s.g.Nodes...)
	s.write(t)
}

// superseded: a second host takes over and can write at once. The first host can no longer write and gets the
// reason.
func (s *restarts) superseded(t *testing.T) {
	old := s.h
	epoch := old.Epoch()
	err := settle(t, "a takeover", func(ctx context.Context) (err error) {
		s.h, err = s.cl.Takeover(context.WithoutCancel(ctx), "r", client.Takeover{Holder: "h2", LeaseMs: 60_000, Steal: &epoch})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	s.write(t)
	err = settle(t, "an append", func(ctx context.Context) error {
		_, err := old.Append(ctx, event.Event{Raw: []byte(`{"type":"CUSTOM","name":"zombie","value":1}`)})
		return err
	})
	if !errors.Is(err, event.ErrFenced) || !errors.Is(context.Cause(old.Context()), event.ErrFenced) {
		t.Errorf("the superseded handle: %v; its context: %v", err, context.Cause(old.Context()))
	}
	old.Close()
}

func (s *restarts) readBack(t *testing.T) {
	for _, url := range s.g.URLs() {
		one, err := client.New(client.Config{Servers: []string{url}, HTTPClient: s.web})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for page := (event.Page{}); !page.Ended; {
			page, err = one.Events(t.Context(), "r", client.EventsQuery{From: event.Offset(len(got)), Limit: 3, Linearizable: true})
			if err != nil {
				t.Fatal(err)
			}
			if len(page.Records) == 0 {
				break
			}
			for _, r := range page.Records {
				got = append(got, string(r.Raw))
			}
		}
		if strings.Join(got[1:], "\n") != strings.Join(s.written, "\n") { // the first event is RUN_STARTED
			t.Errorf("%s has\n%s\nwritten were\n%s", url, strings.Join(got[1:], "\n"), strings.Join(s.written, "\n"))
		}
	}
}

// rehydrate: the messages of a run are the history of the next one.
func (s *restarts) rehydrate(t *testing.T) {
	say := func(h *client.Handle, events ...string) {
		t.Helper()
		for _, raw := range events {
			if _, err := h.Append(t.Context(), event.Event{Raw: []byte(raw)}); err != nil {
				t.Fatalf("%s: %v", raw, err)
			}
		}
		if _, err := h.Finish(t.Context(), client.Finished{}); err != nil {
			t.Fatal(err)
		}
		h.Close()
	}
	say(s.h, `{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"hello"}`,
		`{"type":"TEXT_MESSAGE_END","messageId":"m"}`)
	was, err := s.cl.Transcript(t.Context(), "r", client.View{Linearizable: true})
	if err != nil || len(was.Messages) == 0 {
		t.Fatalf("%d messages, %v", len(was.Messages), err)
	}
	var messages []string
	for _, m := range was.Messages {
		messages = append(messages, string(m.Raw))
	}
	no := false
	h, err := s.cl.Start(t.Context(), client.NewRun{RunID: "r2", ThreadID: "t", Holder: "h", Started: &no})
	if err != nil {
		t.Fatal(err)
	}
	say(h, `{"type":"RUN_STARTED","threadId":"t","runId":"r2","input":{"messages":[`+strings.Join(messages, ",")+`]}}`)
	is, err := s.cl.Transcript(t.Context(), "r2", client.View{Linearizable: true})
	if err != nil || fmt.Sprint(is.Messages) != fmt.Sprint(was.Messages) {
		t.Errorf("the fresh run's transcript is %v, the old one's %v, error %v", is.Messages, was.Messages, err)
	}
}

// leftOver: no goroutine of the handles and calls is left.
func (s *restarts) leftOver(t *testing.T, before int) {
	s.h.Close()
	s.web.CloseIdleConnections()
	http.DefaultClient.CloseIdleConnections() // connections from waiting for the nodes
	await.NoError(t, "the goroutines have ended", func() error {
		if n := runtime.NumGoroutine(); n > before+1 { // one is the goroutine of this phase
			buf := make([]byte, 1<<20)
			return fmt.Errorf("%d goroutines, %d at first:\n%s", n, before, buf[:runtime.Stack(buf, true)])
		}
		return nil
	})
}
