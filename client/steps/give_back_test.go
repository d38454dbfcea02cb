package steps_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// test/steps has the rules for runs that a host gives back.

// ErrDiverged without ErrReleased says that the run has failed.
func TestDivergedRunIsNotReportedAsFailedWhileItIsOpen(t *testing.T) {
	for name, host := range map[string]func(*stage, steps.Agent) error{
		"Run": func(s *stage, agent steps.Agent) error {
			return steps.Run(s.Context(), s.acquire(), func(ctx context.Context) error { return agent(ctx, event.Run{}) })
		},
		"Serve": func(s *stage, agent steps.Agent) error {
			ends := make(chan error, 1)
			defer s.close(s.serve(steps.Host{OnEnd: func(_ event.Run, err error) { ends <- err }}, agent))
			return await.Receive(s, "the end of the work", ends)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.create("r", client.NewRun{})
				charged := make(chan struct{})
				first := s.serve(steps.Host{}, func(ctx context.Context, _ event.Run) error {
					must(steps.Do(ctx, "charge", returning(1, nil)))
					close(charged)
					<-ctx.Done()
					return ctx.Err()
				})
				await.Receive(s, "the first step", charged)
				s.close(first)

				err := host(s, func(ctx context.Context, _ event.Run) error {
					s.handle("", func(r *http.Request, send sender) (*http.Response, error) {
						if r.Method != http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/runs/r/") {
							return problem(http.StatusForbidden, "forbidden")
						}
						return send(r)
					})
					return second(steps.Do(ctx, "pay", returning(1, nil)))
				})
				if run := s.state(); run.Ended || errors.Is(err, steps.ErrDiverged) || !strings.Contains(err.Error(), "charge#1") {
					s.Errorf("the run is %s, and the work ends with %v", run.Status, err)
				}
			})
		})
	}
}
