package steps

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

var errReturned = errors.New("steps: the agent has returned, so no step can begin")

// openSteps tracks the open steps of a run, so that the host knows when the run only waits. A step is open from its call
// until it returns.
type openSteps struct {
	writer  *runWriter
	changed chan struct{}        // gets a token after a change that can concern the waiter
	ended   atomic.Pointer[wait] // the wait that has got its result last

	mu        sync.Mutex
	exited    sync.Cond // signalled when the last open step of a scope returns
	open      int
	named     map[string]bool // the open steps. A call that is no step has the empty name
	enclosing int             // open steps whose function runs, and has an open step inside it
	heldBack  int             // open steps that a drain does not let start
	parked    waits           // open steps that wait
	closed    bool            // no step can begin
	// unusedResults counts the results after which no step was called. The goroutines that got them may still work.
	unusedResults int
	last          time.Time // of the last change
}

func newOpenSteps(w *runWriter) *openSteps {
	a := &openSteps{writer: w, changed: make(chan struct{}, 1), named: map[string]bool{}}
	a.exited.L = &a.mu
	return a
}

// change calls f with the mutex, and tells the waiter.
func (a *openSteps) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	a.last = time.Now()
	if a.heldBack > 0 && a.onlyWaits() && !a.parked.finishInDrain() {
		a.writer.stop(ErrDrained)
	}
	a.wake()
}

// wake makes the waiter check the waits again.
func (a *openSteps) wake() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// onlyWaits reports whether steps are open, and none of them works. The caller holds the mutex.
func (a *openSteps) onlyWaits() bool {
	return a.open > 0 && a.open == a.enclosing+a.heldBack+len(a.parked) && !slices.ContainsFunc(a.parked, (*wait).unwanted)
}

// enter opens a step in a scope. If it returns nil, the caller must call exit.
func (a *openSteps) enter(s *scope, name string) (err error) {
	a.change(func() {
		err = s.stopped()
		if a.closed {
			err = errReturned
		}
		if err == nil {
			a.count(s, 1)
			a.named[name] = true
			a.unusedResults = max(a.unusedResults-1, 0)
		}
	})
	return err
}

func (a *openSteps) exit(s *scope, name string) {
	a.change(func() {
		a.count(s, -1)
		delete(a.named, name)
		a.unusedResults++
		if s.open == 0 {
			a.exited.Broadcast()
		}
	})
}

// names returns the names of the open steps.
func (a *openSteps) names() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.named)), func(name string) bool { return name == "" })
}

// count adds n to the open steps of a scope. The caller holds the mutex.
func (a *openSteps) count(s *scope, n int) {
	if s.encloses() {
		a.enclosing--
	}
	a.open, s.open = a.open+n, s.open+n
	if s.encloses() {
		a.enclosing++
	}
}

// encloses reports whether the scope is a step that may only wait for the steps inside it.
func (s *scope) encloses() bool { return s.parent != nil && s.open > 0 && !s.done }

// end records that the function of a scope has returned or timed out. This ends its sleeps, inboxes and calls.
func (a *openSteps) end(s *scope, failed bool) {
	s.failed.Store(failed)
	a.change(func() {
		if s.encloses() {
			a.enclosing--
		}
		s.done = true
		close(s.returned)
	})
}

// awaitScope waits until a scope has no open step.
func (a *openSteps) awaitScope(s *scope) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for s.open > 0 {
		a.exited.Wait()
	}
}

// close waits until no step is open, and then allows no more.
func (a *openSteps) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.open > 0 {
		a.exited.Wait()
	}
	a.closed = true
}

func (a *openSteps) park(w *wait) { a.change(func() { a.parked = append(a.parked, w) }) }

// recordArrivals is [waits.recordArrivals] for the parked waits.
func (a *openSteps) recordArrivals(arrived client.Arrived, messageAt event.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.parked.recordArrivals(arrived, messageAt)
}

// unpark reports whether the wait was still parked.
func (a *openSteps) unpark(w *wait) (found bool) {
	a.change(func() {
		at := slices.Index(a.parked, w)
		if found = at >= 0; found {
			a.parked = slices.Delete(a.parked, at, at+1)
		}
	})
	return found
}

// resume records that a step continues a wait of an earlier host. The caller must call the result when the wait is parked
// or has ended, and may call it again.
func (a *openSteps) resume(s *scope) (resumed func()) {
	a.change(func() { s.resuming++ })
	return sync.OnceFunc(func() { a.change(func() { s.resuming-- }) })
}
