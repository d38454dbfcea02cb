package steps_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestCallerStaysAfterALargeReplay(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		steps       int
		child, idle time.Duration
		epoch       event.Epoch
	}{
		"large":                {steps: 50, child: 3 * time.Second, epoch: 2},
		"small":                {steps: 5, child: 3 * time.Second, epoch: 3},
		"slow children":        {steps: 50, child: 62 * time.Second, epoch: 3},
		"host that ends, idle": {steps: 50, child: 3 * time.Second, idle: time.Hour, epoch: 3},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.create("r", client.NewRun{})
				v := s.serve(steps.Host{Concurrency: 1, Idle: c.idle}, func(ctx context.Context, run event.Run) error {
					if run.CallerRunID != "" {
						_, err := steps.Do(ctx, "work", lasting(c.child))
						return err
					}
					for range c.steps {
						must(steps.Do(ctx, "prepare", returning(1, nil)))
					}
					_, first := steps.Call[any](ctx, "child", steps.Child{})
					_, second := steps.Call[any](ctx, "child", steps.Child{})
					return errors.Join(first, second)
				})
				time.Sleep(2 * c.child)
				s.wantStatus("r", event.StatusCompleted)
				if got := s.read("r").Epoch; got != c.epoch {
					s.Errorf("the caller had %d hosts, want %d", got, c.epoch)
				}
				s.close(v)
			})
		})
	}
}

func TestHostWarnsOnceOfASlowReplay(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.create("slow", client.NewRun{})
		s.create("quick", client.NewRun{})
		s.create("short", client.NewRun{})
		var log strings.Builder // the handler has a mutex
		ctx, stop := context.WithCancel(s.Context())
		v := server{stop, make(chan error, 1)}
		go func() {
			v.served <- steps.Host{Logger: slog.New(slog.NewTextHandler(&log, nil))}.Serve(ctx, s.client, func(ctx context.Context, run event.Run) error {
				if run.RunID != "quick" {
					time.Sleep(2 * time.Second)
				}
				for i := 0; i < 99 && run.RunID != "short"; i++ {
					if err := steps.Sleep(ctx, "work", 0); err != nil {
						return err
					}
				}
				return errors.Join(steps.Sleep(ctx, "rest", 7*time.Second), steps.Sleep(ctx, "rest", 7*time.Second))
			})
		}()
		s.wantStatus("slow", event.StatusCompleted)
		s.wantStatus("short", event.StatusCompleted)
		s.close(v)
		if text := log.String(); strings.Count(text, "Continue in a new run") != 1 || !strings.Contains(text, "run=slow steps=100 took=2s") {
			s.Errorf("the host has logged\n%s", text)
		}
	})
}
