package steps_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// inGoroutines works on each item in a goroutine of its own. They begin 100 ms apart, in the order of the items.
func inGoroutines(work func(item string) error, items ...string) error {
	errs := make([]error, len(items))
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() {
			time.Sleep(time.Duration(i) * 100 * time.Millisecond)
			errs[i] = work(item)
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// slowInvoice is a step that takes a second.
func slowInvoice(ctx context.Context, item string) error {
	return second(steps.Do(ctx, "invoice", func(context.Context, *steps.Step) (string, error) {
		time.Sleep(time.Second)
		return item, nil
	}))
}

// invoices calls slowInvoice in a goroutine for each item.
func invoices(ctx context.Context, items ...string) error {
	return inGoroutines(func(item string) error { return slowInvoice(ctx, item) }, items...)
}

func (s *stage) wantUnordered(name string) {
	s.Helper()
	if got := s.state().Error; got == nil || got.Code != "steps_unordered" || !strings.Contains(got.Message, "share the name "+name+" ") {
		s.Errorf("the error of the run is %+v", got)
	}
}

func TestUnorderedStepsFailOnlyAHostThatReplaysThem(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		defer s.close(s.serve(steps.Host{Agent: "slow"}, func(context.Context, event.Run) error { time.Sleep(time.Second); return nil }))
		for kind, work := range map[event.RunID]func(context.Context, string) error{
			"steps":  slowInvoice,
			"sleeps": func(ctx context.Context, _ string) error { return steps.Sleep(ctx, "invoice", time.Second) },
			"children": func(ctx context.Context, _ string) error {
				return second(steps.Call[any](ctx, "invoice", steps.Child{Agent: "slow"}))
			},
		} {
			s.run = kind
			var results atomic.Int64
			agent := func(ctx context.Context, items ...string) {
				_ = inGoroutines(func(item string) error {
					if work(ctx, item) == nil {
						results.Add(1)
					}
					return nil // ignoring the error does not help
				}, items...)
			}
			s.host(event.ErrFenced, func(ctx context.Context) error { agent(ctx, "ann", "bob"); return s.replace(ctx) })
			s.host(steps.ErrUnordered, func(ctx context.Context) error { agent(ctx, "bob", "ann"); return nil })
			s.wantUnordered("invoice")
			s.wantLines([]string{fmt.Sprint(results.Load())}, "2")
		}
	})
}

func TestUnorderedStepsInsideAStep(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		job := func(ctx context.Context, failure error) error {
			return second(steps.Do(ctx, "job", steps.WithRetry(steps.Retry{Attempts: 2}, func(ctx context.Context, _ *steps.Step) (any, error) {
				return nil, errors.Join(invoices(ctx, "ann", "bob", "eve"), failure)
			})))
		}
		// Nobody replays the steps inside a finished one.
		s.host(event.ErrFenced, func(ctx context.Context) error { return errors.Join(job(ctx, nil), s.replace(ctx)) })
		s.host(nil, func(ctx context.Context) error { return job(ctx, nil) })

		s.run = "second attempt"
		s.host(steps.ErrUnordered, func(ctx context.Context) error { return job(ctx, errors.New("busy")) })
		s.wantUnordered("job#1/invoice")
	})
}

func TestAHostThatSeesTheOverlapFirstFails(t *testing.T) {
	onStage(t, func(s *stage) {
		s.store(s.acquire(), `{"begin":"invoice#1"}`)
		s.host(steps.ErrUnordered, func(ctx context.Context) error { return invoices(ctx, "bob", "ann") })
	})
}

func TestARetryDoesNotReplayUnorderedSteps(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		defer s.close(s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
			return errors.Join(invoices(ctx, "ann", "bob"), second(steps.Do(ctx, "mail", returning(0, errors.New("down")))))
		}))
		s.create("r", client.NewRun{})
		s.wantStatus("r", event.StatusFailed)
		s.run = must(s.client.Retry(s.Context(), "r")).RunID
		s.wantStatus(s.run, event.StatusFailed)
		s.wantUnordered("invoice")
	})
}

func TestASecondDecisionDoesNotReplayUnorderedSteps(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.ask()
		_ = steps.Run(s.Context(), s.start("fails", approval), func(ctx context.Context) error {
			return errors.Join(invoices(ctx, "ann", "bob"), errors.New("down"))
		})
		_ = steps.Run(s.Context(), s.start("again", approval), func(ctx context.Context) error { return slowInvoice(ctx, "bob") })
		s.wantUnordered("invoice")
	})
}

func TestAnUnorderedStepBeginsDuringADrain(t *testing.T) {
	onStage(t, func(s *stage) {
		drain := make(chan struct{})
		time.AfterFunc(50*time.Millisecond, func() { close(drain) })
		err := steps.Config{Drain: drain}.Run(s.Context(), s.acquire(), func(ctx context.Context) error {
			return errors.Join(invoices(ctx, "ann", "bob"), slowInvoice(ctx, "eve"))
		})
		if !errors.Is(err, steps.ErrDrained) {
			s.Fatal(err)
		}
		s.host(steps.ErrUnordered, func(ctx context.Context) error { return invoices(ctx, "bob", "ann") })
	})
}

func TestTheCancelledLoserOfARaceLeavesItsNameFree(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		agent := func(ctx context.Context) error {
			var losers sync.WaitGroup
			defer losers.Wait()
			for range 2 {
				racing, cancel := context.WithCancel(ctx)
				losers.Go(func() { _ = slowInvoice(racing, "late") })
				time.Sleep(100 * time.Millisecond)
				cancel()
			}
			return nil
		}
		s.host(event.ErrFenced, func(ctx context.Context) error { return errors.Join(agent(ctx), s.replace(ctx)) })
		s.host(nil, agent)
	})
}
