package steps_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// The other step wins while the inbox reads a message, and its goroutine needs a moment to cancel the race.
func TestInboxThatHasLostTakesNothing(t *testing.T) {
	onStage(t, func(s *stage) {
		queue := client.NewRun{ThreadID: "t", OnBusy: "enqueue"}
		s.create("r", queue)
		s.create("stop", queue)
		won := make(chan struct{})
		s.handle("/inbox", func(r *http.Request, send sender) (*http.Response, error) {
			defer func() { <-won }()
			return send(r)
		})
		v := s.serve(steps.Host{}, func(ctx context.Context, run event.Run) error {
			if run.RunID == "r" {
				race, cancel := context.WithCancel(ctx)
				go steps.Inbox(race, "inbox", time.Hour)
				must(steps.Do(ctx, "winner", lasting(time.Second)))
				close(won)
				time.Sleep(5 * time.Millisecond)
				cancel()
			}
			return second(steps.Do(ctx, "answer", lasting(time.Second)))
		})
		s.wantStatus("stop", event.StatusCompleted)
		if s.close(v); s.read("stop").TakenBy != "" {
			s.Error("nobody has heard the message")
		}
	})
}

// silence lets the open requests for messages and calls get no response, as at a silent node.
func (s *stage) silence(also func(*http.Request) bool) (watching <-chan string) {
	nodes := make(chan string, 100)
	var first atomic.Pointer[string]
	s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
		watches := strings.HasSuffix(r.URL.Path, "/wait") && !strings.Contains(string(must(io.ReadAll(must(r.GetBody())))), `"waitMs":0`)
		if watches && first.CompareAndSwap(nil, &r.URL.Host) {
			nodes <- r.URL.Host
		}
		if node := first.Load(); node == nil || *node != r.URL.Host || !watches && !also(r) {
			return send(r)
		}
		<-r.Context().Done()
		return nil, r.Context().Err()
	}))
	return nodes
}

func TestChildWinsARaceAlthoughItsResultIsAtASilentNode(t *testing.T) {
	onStage(t, func(s *stage) {
		watching, children := s.silence(func(*http.Request) bool { return false }), make(chan server, 1)
		go func() { <-watching; children <- s.serve(steps.Host{}, doNothing) }()
		s.host(nil, func(ctx context.Context) error {
			race, cancel := context.WithCancel(ctx)
			defer cancel()
			first := make(chan string, 2)
			go func() { _ = steps.Sleep(race, "deadline", 3*time.Second); first <- "deadline" }()
			go func() { _, _ = steps.Call[any](race, "child", steps.Child{}); first <- "child" }()
			s.wantLines([]string{<-first}, "child")
			return nil
		})
		s.close(<-children)
	})
}

func TestWaitFollowsOtherRequestsAwayFromASilentNode(t *testing.T) {
	onStage(t, func(s *stage) {
		watching, heard := s.silence(func(*http.Request) bool { return true }), make(chan time.Time, 1)
		h := must(s.client.Start(s.Context(), client.NewRun{RunID: "r", ThreadID: "t", Holder: "h"}))
		defer h.Close()
		go func() {
			if arrived, _ := h.Await(s.Context(), client.Awaited{Message: true}, time.Minute); arrived.Message {
				heard <- time.Now()
			}
		}()
		<-watching
		s.create("next", client.NewRun{ThreadID: "t", OnBusy: "enqueue"})
		sent := time.Now()
		if late := await.Receive(s, "the message", heard).Sub(sent); late > time.Second {
			s.Errorf("the host has heard of the message after %v", late)
		}
	})
}

// A host in JavaScript stores no cancel for the loser of a race.
func TestLoserWithoutAStoredCancelReturnsBeforeTheNextStep(t *testing.T) {
	onStage(t, func(s *stage) {
		s.store(s.acquire(), `{"begin":"loser#1"}`, `{"begin":"winner#1","until":1}`, `{"step":"winner#1","value":null}`, `{"begin":"say#1"}`)
		s.host(nil, func(ctx context.Context) error {
			race, cancel := context.WithCancel(ctx)
			lost := make(chan error)
			go func() { lost <- second(steps.Call[any](race, "loser", steps.Child{})) }()
			must(0, steps.Sleep(race, "winner", 0))
			cancel()
			<-lost
			return say(ctx, "next")
		})
	})
}
