package steps

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// testClock moves the clocks of a host's runs when a test moves the time of a temporary node. Such a move is a skip, for example
// over a sleep of eight hours. With other nodes it does nothing. An [execution] is the host's work on one run.
type testClock struct {
	client     *client.Client
	goroutines *sync.WaitGroup

	mu    sync.Mutex
	runs  map[*execution]bool
	total int64              // of all skips that the host knows, in milliseconds
	stop  context.CancelFunc // ends follow
}

// followSkips lets the clock of a run follow the skips. claimSlot is the run's entry in the pool of the host that has claimed
// it, or nil if the run was not claimed. All claimed runs of a host share one testClock. The caller must call end.
func (x *execution) followSkips(h *client.Handle, claimSlot *slot) (end func()) {
	total, ok := h.SkippedMs() // ok is false unless the node is temporary
	if !ok {
		return func() {}
	}
	x.clock.skipped = new(atomic.Int64)
	if claimSlot != nil {
		// The claim has told the cluster's time, which includes the skips so far. The run's clock adds only later ones.
		x.clock.skippedBefore = total
		return claimSlot.testClock.join(x)
	}
	// Without a claim, the host does not know the cluster's time, and its step records have only times of its own clock. These
	// must fit the times of the run's other hosts, so each host's clock includes all skips.
	return (&testClock{client: h.Client(), goroutines: &x.goroutines, total: total}).join(x)
}

// join adds a run. The caller must call the result.
func (s *testClock) join(x *execution) (leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.runs) == 0 {
		ctx, stop := context.WithCancel(context.Background())
		s.runs, s.stop = map[*execution]bool{}, stop
		s.goroutines.Go(func() { s.follow(ctx) })
	}
	s.runs[x] = true
	x.skipTo(s.total) // the host may know of a skip that came after the run's claim
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if delete(s.runs, x); len(s.runs) == 0 {
			s.stop()
		}
	}
}

// follow polls the node for skips until ctx ends. Each request tells the node which runs only wait, because the node holds a skip
// back while other runs still work.
func (s *testClock) follow(ctx context.Context) {
	for latest := (client.Skips{}); ctx.Err() == nil; {
		var err error
		// First apply the skips of the last response, and then wait for the response that comes after it (its Round).
		latest, err = s.client.AwaitSkips(ctx, latest.Round, s.advance(latest.SkippedMs))
		if err != nil && (!isTransient(err) || sleep.For(ctx, retryPause) != nil) {
			return
		}
	}
}

// advance moves the clocks, and returns the runs that still only wait.
func (s *testClock) advance(total int64) (waiting []client.Held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total = max(s.total, total)
	for x := range s.runs {
		x.skipTo(s.total)
		if _, _, ok := x.idleState(); ok {
			waiting = append(waiting, client.Held{RunID: x.handle.Run().RunID, Epoch: x.handle.Epoch()})
		}
	}
	return waiting
}

// skipTo moves the clock by the skips that it does not include yet.
func (x *execution) skipTo(total int64) {
	if ms := total - x.clock.skippedBefore; ms > x.clock.skipped.Load() {
		x.clock.skipped.Store(ms)
		x.openSteps.wake()
	}
}

// idleState reports whether nothing happens in the run until one of its waits is over. It returns what they wait for, and the
// earliest of their times.
func (x *execution) idleState() (awaited client.Awaited, until event.Time, ok bool) {
	open, now := x.openSteps, x.clock.now()
	open.mu.Lock()
	defer open.mu.Unlock()
	awaited, until = open.parked.awaited() // parked has the steps that wait
	// All open steps wait, no wait is over, and the agent has had a moment to call further steps. A run whose work has stopped
	// does not count as idle.
	ok = len(open.parked) > 0 && open.onlyWaits() && open.parked.firstOver(now) == nil && time.Since(open.lastChange) >= settleFor
	return awaited, until, ok && x.writer.stopped() == nil
}
