package steps

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// A host stops its work on a run after a cancel, when it loses the lease, or when it gives the run up. This file deals with
// an agent that goes on all the same: one that does not return, or that keeps calling steps.

// stopped returns why no step in the scope may begin or store an outcome, or nil. A scope is the agent, or the function of one
// step. The reason is that the work on the whole run has stopped, or that the scope has timed out.
func (s *scope) stopped() error {
	if err := s.execution.writer.stopped(); err != nil || !s.expired() {
		return err
	}
	return errExpired
}

const (
	// returnWithin is how long a host waits for an agent whose work it has stopped, while nothing is urgent.
	returnWithin = 5 * time.Second
	// urgentWithin replaces it if the run is cancelled or belongs to another host, or if the host's graceful shutdown (a drain)
	// has used up its time.
	urgentWithin = 500 * time.Millisecond
)

// awaitAgent returns the error of the agent. If the work stops and the agent does not return, it returns why the work has
// stopped. Go cannot end a goroutine, so the agent's stays behind. It can store nothing.
func (x *execution) awaitAgent(returned <-chan error) error {
	// While the work goes on, wait without a limit.
	select {
	case err := <-returned:
		return err
	case <-x.writer.ctx.Done():
	}
	// The work has stopped. Wait for most of returnWithin, unless the run is cancelled or lost (the handle's context ends),
	// or a drain has used up its time.
	select {
	case err := <-returned:
		return err
	case <-x.handle.Context().Done():
	case <-x.drainTimedOut:
	case <-time.After(returnWithin - urgentWithin):
	}
	// In any case, the agent gets urgentWithin more.
	select {
	case err := <-returned:
		return err
	case <-time.After(urgentWithin):
		x.logger.Warn("runlog: the work on a run has stopped, but its agent has not returned", "run", x.handle.Run().RunID, "steps", x.openSteps.names())
		return x.writer.stopped()
	}
}

const (
	// freeRefusals is how many calls of a scope are rejected at once. Each later one takes refusalPause.
	freeRefusals = 100
	refusalPause = 5 * time.Millisecond
	// slowDownFor is how long calls are slowed down. It is less than urgentWithin, so deferred functions run before Run returns.
	slowDownFor = 250 * time.Millisecond
)

// loopGuard ends a loop that ignores the errors of its steps after the work has stopped.
type loopGuard struct {
	refusals atomic.Int64
	once     sync.Once
	since    time.Time
}

// apply counts a rejected call. The first freeRefusals calls return at once, and later ones are slowed down. After slowDownFor,
// apply ends the calling goroutine, whose deferred functions then run. The delay spares an agent with many goroutines that
// make only a few calls each: they are done before it is over.
func (g *loopGuard) apply() {
	if g.refusals.Add(1) <= freeRefusals {
		return
	}
	g.once.Do(func() { g.since = time.Now() })
	if time.Since(g.since) >= slowDownFor {
		runtime.Goexit()
	}
	time.Sleep(refusalPause)
}
