package steps_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// create creates a run for a host. Its id is also its message.
func (s *stage) create(id event.RunID, n client.NewRun) {
	n.RunID, n.Input = id, fmt.Appendf(nil, `{"messages":[{"id":%q,"role":"user","content":%q}]}`, id, id)
	if n.TakeoverMs == nil {
		n.TakeoverMs = new(int64(600_000))
	}
	must(s.client.CreateRun(s.Context(), n))
}

// server is a call of Serve in the background.
type server struct {
	stop   context.CancelFunc
	served chan error
}

func (s *stage) serve(h steps.Host, agent steps.Agent) server {
	ctx, stop := context.WithCancel(s.Context())
	served := make(chan error, 1)
	h.Logger = slog.New(slog.NewTextHandler(s.Output(), nil))
	go func() { served <- h.Serve(ctx, s.client, agent) }()
	return server{stop, served}
}

func (s *stage) wantServed(v server) {
	s.Helper()
	if err := await.Receive(s, "the end of Serve", v.served); err != nil {
		s.Fatalf("Serve returned %v", err)
	}
}

func (s *stage) close(v server) {
	s.Helper()
	v.stop()
	s.wantServed(v)
}

func (s *stage) read(id event.RunID) event.Run { return must(s.client.Run(s.Context(), id, fresh)) }

func (s *stage) wantStatus(id event.RunID, want event.Status) {
	s.Helper()
	await.Equal(s, "the status of "+string(id), want, func() event.Status { return s.read(id).Status })
}

func (s *stage) wantReleased(id event.RunID) {
	s.Helper()
	if run := s.read(id); run.Ended || run.Lease == nil || run.Lease.State != event.LeaseStateReleased {
		s.Fatalf("run %s is %s with the lease %+v, want it released", id, run.Status, run.Lease)
	}
}

// handle lets f handle the requests whose path has this ending.
func (s *stage) handle(ending string, f func(*http.Request, sender) (*http.Response, error)) {
	s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, ending) {
			return f(r, send)
		}
		return send(r)
	}))
}

func problem(status int, code string) (*http.Response, error) {
	body := io.NopCloser(strings.NewReader(`{"type":"urn:runlog:problem:` + code + `","code":"` + code + `"}`))
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/problem+json"}}, Body: body}, nil
}

// lasting is the function of a step that takes some time.
func lasting(d time.Duration) func(context.Context, *steps.Step) (any, error) {
	return func(ctx context.Context, _ *steps.Step) (any, error) {
		select {
		case <-time.After(d):
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func doNothing(context.Context, event.Run) error { return nil }

// The backlog lasts longer than the takeover window of its runs.
func TestServeKeepsItsConcurrencyAndItsName(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.create("unnamed", client.NewRun{})
		s.create("other", client.NewRun{Agent: "billing"})
		var now, crowded atomic.Int64
		v := s.serve(steps.Host{Agent: "support", Concurrency: 2, LeaseMs: 1000}, func(ctx context.Context, _ event.Run) error {
			defer now.Add(-1)
			if n := now.Add(1); n >= 2 {
				crowded.Or(1 << n)
			}
			_, err := steps.Do(ctx, "work", lasting(4*time.Second))
			return err
		})
		ids := []event.RunID{"a", "b", "c", "d", "e"}
		for _, id := range ids {
			s.create(id, client.NewRun{Agent: "support", TakeoverMs: new(int64(1000))})
		}
		for _, id := range ids {
			s.wantStatus(id, event.StatusCompleted)
		}
		s.close(v)
		if crowded.Load() != 1<<2 {
			s.Errorf("the numbers of runs at once, as bits: %b", crowded.Load())
		}
		for run, err := range s.client.Runs(s.Context(), event.RunQuery{Wait: event.WaitHost, Agent: "billing"}) {
			ids = append(ids, must(run, err).RunID)
		}
		if len(ids) != 6 || ids[5] != "other" || s.read("unnamed").Epoch != 0 {
			s.Errorf("the runs of other agents: %v, %+v", ids[5:], s.read("unnamed"))
		}
	})
}

func TestServeExecutesAQueueInOrder(t *testing.T) {
	onStage(t, func(s *stage) {
		for _, id := range []event.RunID{"one", "skipped", "two"} {
			s.create(id, client.NewRun{ThreadID: "t", OnBusy: "enqueue"})
		}
		must(s.client.Cancel(s.Context(), "skipped", "", 0))
		thread := must(s.client.Thread(s.Context(), "t", client.ThreadQuery{}))
		if len(thread.Queued) != 1 || thread.Queued[0].RunID != "two" || thread.Queued[0].Messages[0].Text() != "two" {
			s.Fatalf("the queue is %+v", thread.Queued)
		}
		s.wantServed(s.serve(steps.Host{Idle: time.Second}, func(ctx context.Context, _ event.Run) error {
			history := must(steps.History(ctx))
			_, err := steps.Do(ctx, "model", func(_ context.Context, step *steps.Step) (any, error) {
				step.Text(fmt.Sprint(len(history.Messages)))
				return nil, nil
			})
			return err
		}))
		thread = must(s.client.Thread(s.Context(), "t", client.ThreadQuery{Read: fresh.Read}))
		s.wantLines(lines(thread.Messages), "user: one", "assistant: 1", "user: two", "assistant: 3")
	})
}

func TestIdleCountsFromTheLastRun(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		var ended time.Time
		s.wantServed(s.serve(steps.Host{Idle: 2 * time.Second, OnEnd: func(event.Run, error) { ended = time.Now() }}, func(ctx context.Context, _ event.Run) error {
			_, err := steps.Do(ctx, "work", lasting(3*time.Second))
			return err
		}))
		if idle := time.Since(ended); idle < 2*time.Second || idle > 3*time.Second {
			s.Errorf("Serve returned %v after the run", idle)
		}
	})
}

func TestDrain(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		drain, began := make(chan struct{}), make(chan string, 100)
		step := func(ctx context.Context, name string, inner func(context.Context) error) error {
			_, err := steps.Do(ctx, name, func(ctx context.Context, _ *steps.Step) (any, error) {
				began <- name
				<-drain
				time.Sleep(time.Second)
				return nil, inner(ctx)
			})
			return err
		}
		nothing := func(context.Context) error { return nil }
		agent := func(ctx context.Context, run event.Run) error {
			switch run.RunID {
			case "last-step":
				return step(ctx, "last", nothing)
			case "too-slow":
				return step(ctx, "slow", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
			}
			var beside sync.WaitGroup
			defer beside.Wait()
			beside.Go(func() { <-drain; _ = step(ctx, "beside", nothing) })
			if err := step(ctx, "outer", func(ctx context.Context) error { return step(ctx, "inner", nothing) }); err != nil {
				return err
			}
			return step(ctx, "next", nothing)
		}
		for _, id := range []event.RunID{"r", "last-step", "too-slow"} {
			s.create(id, client.NewRun{})
		}
		v := s.serve(steps.Host{Drain: drain, DrainWithin: 10 * time.Second}, agent)
		for range 3 {
			await.Receive(s, "a first step", began)
		}
		close(drain)
		time.Sleep(5 * time.Second)
		s.create("late", client.NewRun{})
		s.wantReleased("r")
		s.wantLines(s.records(), `{"begin":"outer#1"}`, `{"begin":"outer#1/inner#1"}`, `{"step":"outer#1/inner#1","value":null}`,
			`{"step":"outer#1","value":null}`, `{"released":true}`)
		s.wantStatus("last-step", event.StatusCompleted)
		if lease := s.read("too-slow").Lease; lease.State != event.LeaseStateHeld {
			s.Errorf("a running step has the lease %+v", lease)
		}
		s.wantServed(v)
		s.wantReleased("too-slow")
		if run := s.read("late"); run.Epoch != 0 {
			s.Errorf("a draining host has claimed %+v", run)
		}
	})
}

func TestDrainOfRun(t *testing.T) {
	onStage(t, func(s *stage) {
		drain := make(chan struct{})
		err := steps.Config{Drain: drain}.Run(s.Context(), s.acquire(), func(ctx context.Context) error {
			must(steps.Do(ctx, "first", func(context.Context, *steps.Step) (any, error) { close(drain); return nil, nil }))
			_, err := steps.Do(ctx, "second", returning(2, nil))
			return err
		})
		if !errors.Is(err, client.ErrReleased) || !errors.Is(err, steps.ErrDrained) {
			s.Errorf("Run returned %v", err)
		}
		s.wantLines(s.records(), `{"begin":"first#1"}`, `{"step":"first#1","value":null}`, `{"released":true}`)
	})
}

// The time is virtual, so the load of the machine does not count.
func TestCancelReachesASilentStep(t *testing.T) {
	onStage(t, func(s *stage) {
		var requests atomic.Int64
		s.handle("/v1/cancels", func(r *http.Request, send sender) (*http.Response, error) { requests.Add(1); return send(r) })
		stopped := make(chan error, 2)
		v := s.serve(steps.Host{LeaseMs: 600_000}, func(ctx context.Context, _ event.Run) error {
			_, err := steps.Do(ctx, "silent", func(ctx context.Context, _ *steps.Step) (any, error) {
				<-ctx.Done()
				stopped <- context.Cause(ctx)
				time.Sleep(400 * time.Millisecond) // the run stays open, and the cluster must not name it again
				return nil, ctx.Err()
			})
			return err
		})
		s.create("a", client.NewRun{})
		s.create("b", client.NewRun{})
		for _, id := range []event.RunID{"a", "b"} {
			time.Sleep(time.Second)
			began := time.Now()
			must(s.client.Cancel(s.Context(), id, "", time.Minute))
			if err := await.Receive(s, "the cancel", stopped); !errors.Is(err, client.ErrCancelRequested) || time.Since(began) > 250*time.Millisecond {
				s.Errorf("%s was stopped after %v with %v", id, time.Since(began), err)
			}
		}
		s.wantStatus("a", event.StatusCancelled)
		s.wantStatus("b", event.StatusCancelled)
		s.close(v)
		if n := requests.Load(); n > 4 {
			s.Errorf("%d requests for two cancels", n)
		}
	})
}

func TestStopDuringAClaimReleasesItsRuns(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		claimed := make(chan struct{})
		s.handle("/v1/claims", func(r *http.Request, send sender) (*http.Response, error) {
			must(send(r)).Body.Close()
			s.intercept.Store(nil)
			close(claimed)
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		v := s.serve(steps.Host{}, doNothing)
		await.Receive(s, "the claim", claimed)
		s.close(v)
		s.wantReleased("r")
	})
}

// The responses are lost for longer than one call retries.
func TestLostResponsesOfAClaimCostNoTakeover(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		until := time.Now().Add(20 * time.Second)
		s.handle("/v1/claims", func(r *http.Request, send sender) (*http.Response, error) {
			resp, err := send(r)
			if err == nil && time.Now().Before(until) {
				resp.Body.Close()
				return nil, io.ErrUnexpectedEOF
			}
			return resp, err
		})
		v := s.serve(steps.Host{LeaseMs: 60_000}, doNothing)
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		if epoch := s.state().Epoch; epoch != 1 {
			s.Errorf("the run has the epoch %d", epoch)
		}
	})
}

// Without the parameter confirmed, a claim gets a run whose lease has expired at once.
func TestServeGetsARunAgainThatItStillWorksOn(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		s.handle("", func(r *http.Request, send sender) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/lease") {
				return nil, io.ErrUnexpectedEOF
			}
			r = r.Clone(r.Context())
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "confirmed=none&", "", 1)
			return send(r)
		})
		seen := make(chan string, 3)
		v := s.serve(steps.Host{LeaseMs: 1000}, func(ctx context.Context, run event.Run) error {
			seen <- fmt.Sprint("began ", run.Epoch)
			if run.Epoch == 1 {
				<-ctx.Done()
				time.Sleep(100 * time.Millisecond)
				seen <- fmt.Sprint("fenced ", errors.Is(context.Cause(ctx), event.ErrFenced))
			}
			return ctx.Err()
		})
		s.wantStatus("r", event.StatusCompleted)
		s.close(v)
		s.wantLines([]string{<-seen, <-seen, <-seen}, "began 1", "fenced true", "began 2")
	})
}

func TestRunThatAHostCannotBeginIsNotClaimedInALoop(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		must(s.client.Append(s.Context(), event.Batch{Run: "r", Events: []event.Event{{Raw: []byte(`{"type":"RAW","event":1}`)}}})) // so the host must read
		s.handle("/records", func(*http.Request, sender) (*http.Response, error) { return problem(http.StatusForbidden, "forbidden") })
		v := s.serve(steps.Host{LeaseMs: 1000, MaxTakeovers: 2}, doNothing)
		s.wantStatus("r", event.StatusFailed)
		s.close(v)
		if run := s.state(); run.Error.Code != "too_many_takeovers" || run.Epoch > 5 {
			s.Errorf("the run has ended with %+v at the epoch %d", run.Error, run.Epoch)
		}
	})
}

func TestServeWaitsForAnUpgradeButNotForAPermission(t *testing.T) {
	onStage(t, func(s *stage) {
		s.handle("", func(r *http.Request, _ sender) (*http.Response, error) {
			if r.URL.Path != "/v1/access" {
				s.Errorf("the last release has got %s %s", r.Method, r.URL)
			}
			level := fmt.Sprintf(`{"open":true,"level":%d}`, event.LevelFloor)
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(level))}, nil
		})
		v := s.serve(steps.Host{}, doNothing)
		time.Sleep(10 * time.Minute)
		s.intercept.Store(nil)
		s.create("r", client.NewRun{})
		s.wantStatus("r", event.StatusCompleted)
		s.handle("/v1/claims", func(*http.Request, sender) (*http.Response, error) { return problem(http.StatusForbidden, "forbidden") })
		defer v.stop()
		if p, ok := errors.AsType[*client.Problem](await.Receive(s, "the end of Serve", v.served)); !ok || p.Code != "forbidden" {
			s.Errorf("Serve returned %v", p)
		}
	})
}
