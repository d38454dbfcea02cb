package load

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// Result is one measured point.
type Result struct {
	Writers   int           `json:"writers"`
	Requests  int64         `json:"requests"` // acknowledged
	Errors    int64         `json:"errors"`
	FirstErr  string        `json:"firstError,omitempty"`
	PerSecond float64       `json:"requestsPerSecond"`
	P50       time.Duration `json:"p50Ns"`
	P99       time.Duration `json:"p99Ns"`
	Longest   time.Duration `json:"longestNs"`
	BusyCores float64       `json:"busyCores"` // of the whole machine during the measurement; 0 if unknown
}

// Op makes one request of a closed loop.
type Op func() error

// Run calls each op again and again in its own goroutine. Each call starts after the response to the previous
// one. Run first warms up for a fifth of d, at most one second, and then measures for d. After an error the op
// is called again one millisecond later.
func Run(ctx context.Context, ops []Op, d time.Duration) Result {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	loops := make([]loop, len(ops))
	var measuring atomic.Bool
	var wait sync.WaitGroup
	for i, op := range ops {
		wait.Go(func() { loops[i].run(ctx, op, &measuring) })
	}
	sleep.For(ctx, min(d/5, time.Second))
	busy, began := busySeconds(), time.Now()
	measuring.Store(true)
	sleep.For(ctx, d)
	measuring.Store(false)
	elapsed := time.Since(began).Seconds()
	r := Result{Writers: len(ops), BusyCores: (busySeconds() - busy) / elapsed}
	cancel()
	wait.Wait()

	var all []time.Duration
	for i := range loops {
		all = append(all, loops[i].latencies...)
		r.Errors += loops[i].errors
		if r.FirstErr == "" && loops[i].firstErr != nil {
			r.FirstErr = loops[i].firstErr.Error()
		}
	}
	r.Requests = int64(len(all))
	r.PerSecond = float64(len(all)) / elapsed
	if r.P50, r.P99 = Quantiles(all); len(all) > 0 {
		r.Longest = all[len(all)-1]
	}
	return r
}

// loop is the result of one goroutine.
type loop struct {
	latencies []time.Duration
	errors    int64
	firstErr  error
}

func (l *loop) run(ctx context.Context, op Op, measuring *atomic.Bool) {
	for ctx.Err() == nil {
		began := time.Now()
		if err := op(); err != nil {
			l.failed(ctx, err)
			continue
		}
		if measuring.Load() {
			l.latencies = append(l.latencies, time.Since(began))
		}
	}
}

// failed records an error and waits one millisecond.
func (l *loop) failed(ctx context.Context, err error) {
	if l.errors++; l.firstErr == nil {
		l.firstErr = err
	}
	sleep.For(ctx, time.Millisecond)
}

// Quantiles returns the median and the 99th percentile. It sorts d.
func Quantiles(d []time.Duration) (p50, p99 time.Duration) {
	if len(d) == 0 {
		return 0, 0
	}
	slices.Sort(d)
	return d[len(d)/2], d[len(d)*99/100]
}
