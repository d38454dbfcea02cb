package steps_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// payInOutage serves a run whose payment returns while all nodes are down. It returns long after lease and window.
func (s *stage) payInOutage(h steps.Host) (host server, effects *atomic.Int64) {
	effects, down := new(atomic.Int64), make(chan struct{})
	effect := func(context.Context, *steps.Step) (any, error) {
		effects.Add(1)
		<-down
		return nil, nil
	}
	s.create("r", client.NewRun{TakeoverMs: new(int64(60_000))})
	host = s.serve(h, func(ctx context.Context, _ event.Run) error {
		mailed := make(chan error)
		go func() {
			time.Sleep(time.Minute)
			mailed <- second(steps.Do(ctx, "mail", effect))
		}()
		return errors.Join(second(steps.Do(ctx, "pay", effect, steps.NoRepeat)), <-mailed)
	})
	await.Equal(s, "the payments", 1, effects.Load)
	for i := range 3 {
		s.cluster.Stop(i)
	}
	close(down)
	time.Sleep(10 * time.Minute)
	if effects.Load() != 1 {
		s.Error("a step has begun during the outage")
	}
	return host, effects
}

func TestAHostKeepsAResultThroughALongOutage(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		host, effects := s.payInOutage(steps.Host{})
		defer s.close(host)
		for i := range 3 {
			s.cluster.Open(i)
		}
		s.cluster.Settle()
		s.wantStatus("r", event.StatusCompleted)
		if epoch := s.read("r").Epoch; epoch != 1 || effects.Load() != 2 {
			s.Errorf("%d effects in %d epochs", effects.Load(), epoch)
		}
	})
}

func TestADrainEndsDuringALongOutage(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		drain := make(chan struct{})
		host, _ := s.payInOutage(steps.Host{Drain: drain, DrainWithin: time.Second})
		close(drain)
		s.wantServed(host)
	})
}
