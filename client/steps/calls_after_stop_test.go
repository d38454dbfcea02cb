package steps_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// The time in these tests is virtual, so the load of the machine does not count.

func TestBrokenAgentFailsOnlyItsRun(t *testing.T) {
	onStage(t, func(s *stage) {
		agents := map[event.RunID]func() error{
			"panic": func() error { panic("boom") },
			"exit":  func() error { runtime.Goexit(); return nil },
			"nil":   func() error { return (*apiError)(nil) },
		}
		v := s.serve(steps.Host{Concurrency: 1, OnEnd: func(event.Run, error) { panic("this, too") }}, func(_ context.Context, run event.Run) error {
			return agents[run.RunID]()
		})
		for id := range agents {
			s.create(id, client.NewRun{})
			s.wantStatus(id, event.StatusFailed)
			if f := must(s.client.Steps(s.Context(), id, fresh.Read)).Failure; f.Name != "panic" || !strings.Contains(f.Stack, "_test.go") {
				s.Errorf("%s has failed with %+v", id, f)
			}
		}
		s.close(v)
	})
}

func TestLoopThatIgnoresErrorsEndsAtARelease(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		var rounds, checks, deferred atomic.Int64
		s.wantServed(s.serve(steps.Host{Idle: time.Second}, func(ctx context.Context, _ event.Run) error {
			defer deferred.Add(1)
			for {
				_, _ = steps.Do(ctx, fmt.Sprint("check ", rounds.Add(1)), func(context.Context, *steps.Step) (int64, error) { return checks.Add(1), nil })
				_ = steps.Sleep(ctx, "pause", time.Hour)
			}
		}))
		if s.wantWait("r", event.WaitTime); rounds.Load() > 100 || checks.Load() != 1 || deferred.Load() != 1 {
			s.Errorf("%d rounds with %d checks, and %d deferred calls", rounds.Load(), checks.Load(), deferred.Load())
		}
	})
}

func TestManyGoroutinesGetTheirErrorsAfterAStop(t *testing.T) {
	onStage(t, func(s *stage) {
		refused := 0
		s.host(client.ErrCancelRequested, func(ctx context.Context) error {
			must(s.client.Cancel(s.Context(), s.run, "", time.Minute))
			<-ctx.Done()
			errs := make(chan error)
			for n := range 1000 {
				go func() { errs <- second(steps.Do(context.WithoutCancel(ctx), fmt.Sprint(n), returning(1, nil))) }()
			}
			for range 1000 {
				if errors.Is(<-errs, client.ErrCancelRequested) {
					refused++
				}
			}
			return nil
		})
		if refused != 1000 || len(s.records()) > 0 {
			s.Errorf("%d steps were refused, and %d records stored", refused, len(s.records()))
		}
	})
}

func TestNoStepBeginsInARunThatWasCancelledBeforeItsTakeover(t *testing.T) {
	onStage(t, func(s *stage) {
		s.acquire().Close()
		must(s.client.Cancel(s.Context(), s.run, "", time.Minute))
		s.host(client.ErrCancelRequested, func(ctx context.Context) error { return say(ctx, "no") })
		s.wantLines(s.records())
	})
}

// hangers are agents that never return.
func (s *stage) hangers() map[event.RunID]func(context.Context) error {
	return map[event.RunID]func(context.Context) error{
		"in a step": func(ctx context.Context) error { return second(steps.Do(ctx, "work", s.hanging)) },
		"outside":   func(ctx context.Context) error { <-s.Context().Done(); return nil },
		"after its return": func(ctx context.Context) error {
			go steps.Do(ctx, "work", s.hanging)
			time.Sleep(time.Millisecond)
			return nil
		},
	}
}

func TestHangingAgentKeepsNoSlotAfterACancel(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		agents, ends := s.hangers(), make(chan error, 1)
		v := s.serve(steps.Host{Concurrency: 1, OnEnd: func(_ event.Run, err error) { ends <- err }}, func(ctx context.Context, run event.Run) error {
			return agents[run.RunID](ctx)
		})
		for id := range agents {
			s.create(id, client.NewRun{})
			time.Sleep(time.Second)
			began := time.Now()
			must(s.client.Cancel(s.Context(), id, "", time.Minute))
			if err := await.Receive(s, "the end of the work", ends); !errors.Is(err, client.ErrCancelRequested) || time.Since(began) > time.Second {
				s.Errorf("%s has ended after %v with %v", id, time.Since(began), err)
			}
			s.wantStatus(id, event.StatusCancelled)
		}
		s.close(v)
		if usage := string(s.read("in a step").Usage); !strings.Contains(usage, `"inputTokens":7`) {
			s.Errorf("usage: %s", usage)
		}
	})
}

func TestHangingAgentHoldsUpNoStop(t *testing.T) {
	for name, limit := range map[string]time.Duration{"drain": 3 * time.Second, "context": 6 * time.Second} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				agents, drain := s.hangers(), make(chan struct{})
				for id := range agents {
					s.create(id, client.NewRun{})
				}
				v := s.serve(steps.Host{Drain: drain, DrainWithin: 2 * time.Second}, func(ctx context.Context, run event.Run) error {
					return agents[run.RunID](ctx)
				})
				time.Sleep(time.Second)
				began := time.Now()
				map[string]func(){"drain": func() { close(drain) }, "context": v.stop}[name]()
				if s.wantServed(v); time.Since(began) > limit {
					s.Errorf("Serve has returned after %v", time.Since(began))
				}
				for id := range agents {
					s.wantReleased(id)
				}
			})
		})
	}
}

func TestReleaseWaitsForDeferredFunctions(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		var flushed atomic.Bool
		s.wantServed(s.serve(steps.Host{Idle: time.Millisecond * 500}, func(ctx context.Context, _ event.Run) error {
			defer func() { time.Sleep(3 * time.Second); flushed.Store(true) }()
			return steps.Sleep(ctx, "long", time.Hour)
		}))
		if s.wantWait("r", event.WaitTime); !flushed.Load() {
			s.Error("Serve has returned before the agent")
		}
	})
}

func TestWarningNamesTheStepThatKeepsARun(t *testing.T) {
	onStage(t, func(s *stage) {
		s.create("r", client.NewRun{})
		var log bytes.Buffer
		err := steps.Host{Idle: time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))}.Serve(s.Context(), s.client, func(ctx context.Context, _ event.Run) error {
			go steps.Do(ctx, "quick", lasting(9*time.Second))
			go steps.Do(ctx, "slow", lasting(11*time.Second))
			time.Sleep(time.Millisecond)
			return nil
		})
		synctest.Wait() // for the goroutine that has logged
		if got := log.String(); err != nil || strings.Count(got, "\n") != 1 || !strings.Contains(got, "steps=[slow#1]") || !strings.Contains(got, "WithTimeout") {
			s.Errorf("%v, and the log has %s", err, got)
		}
		s.wantStatus("r", event.StatusCompleted)
	})
}
