package steps_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

func TestDrainEndsOnTimeBesideSilentNodes(t *testing.T) {
	for name, all := range map[string]bool{"one node": false, "all nodes": true} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				var used atomic.Value // the address of the node that the host uses
				var silent atomic.Bool
				s.create("r", client.NewRun{})
				s.handle("", func(r *http.Request, send sender) (*http.Response, error) {
					if !silent.Load() {
						used.Store(r.URL.Host)
					}
					response, err := send(r)
					if silent.Load() && (all || r.URL.Host == used.Load()) {
						if err == nil {
							response.Body.Close()
						}
						<-r.Context().Done()
						return nil, r.Context().Err()
					}
					return response, err
				})
				drain, began := make(chan struct{}), make(chan struct{})
				v := s.serve(steps.Host{Drain: drain, DrainWithin: 2 * time.Second}, func(ctx context.Context, _ event.Run) error {
					_, err := steps.Do(ctx, "slow", func(ctx context.Context, step *steps.Step) (any, error) {
						close(began)
						return lasting(time.Hour)(ctx, step)
					})
					return err
				})
				await.Receive(s, "the step", began)
				time.Sleep(time.Second)
				silent.Store(true)
				close(drain)
				start := time.Now()
				s.wantServed(v)
				if took := time.Since(start); took > 4500*time.Millisecond {
					s.Errorf("the drain took %v", took)
				}
				if silent.Store(false); !all {
					s.wantReleased("r")
				}
			})
		})
	}
}

func TestDrainOfRunReleasesBesideASilentNode(t *testing.T) {
	onStage(t, func(s *stage) {
		var silent atomic.Value // the address of the node that the host uses when the drain begins
		var began time.Time
		drain, over := make(chan struct{}), make(chan struct{})
		defer close(over)
		err := steps.Config{Drain: drain, DrainWithin: 100 * time.Millisecond}.Run(s.Context(), s.acquire(), func(context.Context) error {
			s.handle("", func(r *http.Request, send sender) (*http.Response, error) {
				if silent.CompareAndSwap(nil, r.URL.Host); silent.Load() != r.URL.Host {
					return send(r)
				}
				<-r.Context().Done()
				return nil, r.Context().Err()
			})
			began = time.Now()
			close(drain)
			<-over // an agent that ignores its context leaves less time for the release
			return nil
		})
		if took := time.Since(began); took > 2600*time.Millisecond || !errors.Is(err, client.ErrReleased) {
			s.Errorf("after %v: %v", took, err)
		}
		s.wantReleased("r")
	})
}

func TestServeSaysThatItLeaves(t *testing.T) {
	onStage(t, func(s *stage) {
		var leaves []string
		s.handle("/v1/claims", func(r *http.Request, send sender) (*http.Response, error) {
			response, err := send(r)
			if err == nil && response.StatusCode == http.StatusOK {
				leaves = append(leaves, r.URL.Query().Get("leaves"))
			}
			return response, err
		})
		s.wantServed(s.serve(steps.Host{Idle: time.Second}, doNothing))
		if got := slices.Compact(leaves); !slices.Equal(got, []string{"", "true"}) {
			s.Errorf("the claims have the parameters %q", got)
		}
	})
}
