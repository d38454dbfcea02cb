package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// stepsPerRun is the length of each run. The start and the end of runs take part of the measured time.
const stepsPerRun = 50

// payload is the result of each step: 256 bytes.
var payload = strings.Repeat("The certificate of tax.lookup expired at 17:04. ", 6)[:256]

// meter records the delays of the steps that end while it is on.
type meter struct {
	on     atomic.Bool
	mu     sync.Mutex
	delays []time.Duration
}

// timed performs one step.
func (m *meter) timed(step func() (string, error)) error {
	began := time.Now()
	got, err := step()
	took := time.Since(began)
	if err == nil && got != payload {
		return errors.New("a step returned another result")
	}
	if err == nil && m.on.Load() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.delays = append(m.delays, took)
	}
	return err
}

// point is one measurement.
type point struct {
	perSecond float64
	p50, p99  time.Duration
}

func (p point) String() string {
	return fmt.Sprintf("%.0f/s, %.1f / %.1f ms", p.perSecond, p.p50.Seconds()*1000, p.p99.Seconds()*1000)
}

// measure keeps a number of runs going for d, after a warm-up of a third of this time. Any error ends it.
func measure(ctx context.Context, c contender, runs int, d time.Duration) (point, error) {
	dir, err := os.MkdirTemp("", "runlog-steps-")
	if err != nil {
		return point{}, err
	}
	defer os.RemoveAll(dir)
	m := &meter{}
	s, err := c.start(ctx, dir, m)
	if err != nil {
		return point{}, err
	}
	defer s.stop()
	if err := s.run(ctx, "first"); err != nil {
		return point{}, err
	}

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var over atomic.Bool
	var hosts sync.WaitGroup
	for i := range runs {
		hosts.Go(func() {
			for n := 0; !over.Load(); n++ {
				if err := s.run(ctx, fmt.Sprintf("run-%d-%d", i, n)); err != nil {
					fail(err)
					return
				}
			}
		})
	}
	_ = sleep.For(ctx, d/3)
	began := time.Now()
	m.on.Store(true)
	_ = sleep.For(ctx, d)
	m.on.Store(false)
	elapsed := time.Since(began)
	over.Store(true)
	hosts.Wait()
	if err := context.Cause(ctx); err != nil {
		return point{}, err
	}
	n := len(m.delays)
	if n == 0 {
		return point{}, errors.New("no step ended; use a longer -duration")
	}
	slices.Sort(m.delays)
	return point{float64(n) / elapsed.Seconds(), m.delays[n/2], m.delays[n*99/100]}, nil
}
