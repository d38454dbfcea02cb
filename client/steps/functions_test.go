package steps_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
)

func TestCancelWaitsWhileTheRunCannotBeRead(t *testing.T) {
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
