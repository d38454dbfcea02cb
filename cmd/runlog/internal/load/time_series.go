package load

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Seconds is the result of a long load, second by second.
type Seconds struct {
	Requests []int64 // acknowledged in each whole second
	Errors   int64
	FirstErr string
}

// Sustain calls each op again and again for d, like [Run], and counts the requests per second. There is no
// warm-up, so the first seconds of a server are included. If watch is not nil, it is called after each second
// with the count of that second.
func Sustain(ctx context.Context, ops []Op, d time.Duration, watch func(second int, requests int64)) Seconds {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var acknowledged atomic.Int64
	loops := make([]loop, len(ops))
	var wait sync.WaitGroup
	for i, op := range ops {
		wait.Go(func() { loops[i].count(ctx, op, &acknowledged) })
	}
	var s Seconds
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for before := int64(0); len(s.Requests) < int(d/time.Second); {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
		now := acknowledged.Load()
		s.Requests = append(s.Requests, now-before)
		before = now
		if watch != nil {
			watch(len(s.Requests), s.Requests[len(s.Requests)-1])
		}
	}
	cancel()
	wait.Wait()
	for i := range loops {
		s.Errors += loops[i].errors
		if s.FirstErr == "" && loops[i].firstErr != nil {
			s.FirstErr = loops[i].firstErr.Error()
		}
	}
	return s
}

// count is like run, but does not measure latencies.
func (l *loop) count(ctx context.Context, op Op, acknowledged *atomic.Int64) {
	for ctx.Err() == nil {
		if err := op(); err != nil {
			l.failed(ctx, err)
			continue
		}
		acknowledged.Add(1)
	}
}

// Median returns the median of the counts.
func (s *Seconds) Median() float64 {
	if len(s.Requests) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(s.Requests))
	return float64(sorted[len(sorted)/2])
}

// SlowestTenth returns the mean of the slowest tenth of the seconds, but of at least one second.
func (s *Seconds) SlowestTenth() float64 {
	if len(s.Requests) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(s.Requests))
	slowest, sum := sorted[:max(1, len(sorted)/10)], int64(0)
	for _, n := range slowest {
		sum += n
	}
	return float64(sum) / float64(len(slowest))
}
