package steps_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestCancelWaitsWhileTheRunCannotBeRead(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		other, hasEnded := s.cluster.Client(client.Config{}), make(chan bool, 1)
		s.host(client.ErrCancelRequested, func(ctx context.Context) error {
			if err := steps.Defer(ctx, "refund", steps.Child{}); err != nil {
				return err
			}
			return second(steps.Do(ctx, "charge", func(context.Context, *steps.Step) (any, error) {
				s.intercept.Store(new(func(r *http.Request, send sender) (*http.Response, error) {
					if r.Method == http.MethodGet && r.URL.Path == "/v1/runs/r" {
						return problem(http.StatusServiceUnavailable, "unavailable")
					}
					return send(r)
				}))
				must(other.Cancel(s.Context(), s.run, "", time.Minute))
				time.Sleep(30 * time.Second) // longer than the client tries, but within the time of the cancel
				hasEnded <- must(other.Run(s.Context(), s.run, fresh)).Ended
				return nil, nil
			}))
		})
		if <-hasEnded {
			s.Error("the run has ended during the charge")
		}
	})
}

func TestEndWaitsForAStepThatHasTimedOut(t *testing.T) {
	tier.Long(t)
	declined := errors.New("declined")
	for _, c := range []struct {
		end, on event.Status
		err     error
		charge  time.Duration
		waits   bool
	}{
		{event.StatusFailed, event.StatusFailed, declined, 10 * time.Second, true},
		{event.StatusCompleted, event.StatusCompleted, nil, 10 * time.Second, true},
		{event.StatusWaiting, event.StatusWaiting, nil, 10 * time.Second, true},
		{event.StatusFailed, event.StatusFailed, declined, 12 * time.Second, false},
		{event.StatusCompleted, event.StatusFailed, nil, 2 * time.Second, false},
	} {
		t.Run("", func(t *testing.T) {
			onStage(t, func(s *stage) {
				hasEnded := make(chan bool, 1)
				s.host(c.err, func(ctx context.Context) error {
					if err := steps.Defer(ctx, "refund", steps.Child{}, c.on); err != nil {
						return err
					}
					_, _ = steps.Do(ctx, "charge", func(context.Context, *steps.Step) (any, error) {
						time.Sleep(c.charge)
						hasEnded <- s.state().Ended
						return nil, nil
					}, steps.WithTimeout(time.Second))
					if c.end == event.StatusWaiting {
						return steps.Interrupt(ctx, steps.Question{ID: "again"})
					}
					return c.err
				})
				if ended := <-hasEnded; ended == c.waits {
					s.Errorf("%+v: ended during the charge: %v", c, ended)
				}
				s.wantStatus("r", c.end)
			})
		})
	}
}
