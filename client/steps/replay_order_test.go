package steps_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// test/steps has the rules that all languages share. These tests need virtual time, or are only about Go.

func TestTimeWithoutAHostDoesNotCountForTheLimit(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.host(event.ErrFenced, func(ctx context.Context) error {
			must(steps.Do(ctx, "a", returning(1, nil)))
			return s.replace(ctx)
		})
		time.Sleep(10 * time.Second)
		s.host(event.ErrFenced, func(ctx context.Context) error {
			must(steps.Do(ctx, "a", returning(1, nil)))
			time.Sleep(3 * time.Second)
			must(steps.Do(ctx, "b", returning(1, nil)))
			return s.replace(ctx)
		})
		s.host(steps.ErrDiverged, func(ctx context.Context) error {
			must(steps.Do(ctx, "a", returning(1, nil)))
			began := time.Now()
			_, err := steps.Do(ctx, "c", returning(1, nil))
			s.wantLines([]string{fmt.Sprint(time.Since(began), errors.Is(err, steps.ErrDiverged), errors.Is(context.Cause(ctx), steps.ErrDiverged))}, "13s true true")
			return nil
		})
		s.wantLines(s.records()[2:], `{"begin":"b#1","ms":3000}`, `{"step":"b#1","value":1}`)
		if got := s.state().Error; got.Code != "steps_diverged" || !strings.Contains(got.Message, "b#1") {
			s.Error(got)
		}
	})
}

func TestAnotherWinnerOfASelectHasNoEffect(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		var booked []string
		agent := func(ctx context.Context, slow string) error {
			offers := make(chan string, 2)
			for _, name := range []string{"a", "b"} {
				go func() {
					_, _ = steps.Do(ctx, name, returning(1, nil))
					if name == slow {
						time.Sleep(time.Second)
					}
					offers <- name
				}()
			}
			winner := <-offers
			defer func() { <-offers }()
			return second(steps.Do(ctx, "book "+winner, func(context.Context, *steps.Step) (int, error) {
				booked = append(booked, winner)
				return 0, nil
			}))
		}
		s.host(event.ErrFenced, func(ctx context.Context) error { return errors.Join(agent(ctx, "a"), s.replace(ctx)) })
		s.host(steps.ErrDiverged, func(ctx context.Context) error { return agent(ctx, "b") })
		s.wantLines(booked, "b")
	})
}

func TestGoroutinesShareOneResultOfChanged(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			var all sync.WaitGroup
			for range 5 {
				all.Go(func() {
					if !must(steps.Changed(ctx, "a/b")) {
						s.Error("a new run takes the old path")
					}
				})
			}
			all.Wait()
			return nil
		})
		s.wantLines(s.records(), `{"begin":"%changed:a%2Fb#1"}`, `{"step":"%changed:a%2Fb#1","value":true}`)
	})
}

func TestStepThatPythonHasCancelledEndsWithItsContext(t *testing.T) {
	onStage(t, func(s *stage) {
		s.store(s.acquire(), `{"begin":"a#1"}`, `{"step":"a#1","value":1}`, `{"cancelled":"a#1","seen":0}`)
		s.host(nil, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if _, err := steps.Do(ctx, "a", returning(2, nil)); !errors.Is(err, context.DeadlineExceeded) {
				s.Error(err)
			}
			return nil
		})
		s.wantLines(s.records()[3:])
	})
}
