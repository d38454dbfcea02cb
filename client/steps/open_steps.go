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

// openSteps tracks the open steps of a run. A step is open from its call until it returns. It belongs to a scope: the agent, or
// the function of the step that has called it. The host needs the open steps for three decisions:
//
//   - If all of them only wait, the scheduler can release the run.
//   - In a drain, which is a graceful stop of the host, the work on the run ends when no step can finish any more.
//   - After the agent has returned, the run can end when no step is open.
//
// An open step does no work in three cases: it is parked (it waits for a time, a message or a child), a drain does not let it
// start, or it encloses other open steps.
type openSteps struct {
	writer        *runWriter
	changed       chan struct{}        // gets a token after a change that can concern the scheduler
	lastEndedWait atomic.Pointer[wait] // the wait that has got its result last. The scheduler compares the next one with it

	mu        sync.Mutex
	exited    sync.Cond // signalled when the last open step of a scope returns
	open      int
	named     map[string]bool // the open steps. A call that only keeps the run on its host, such as History, has the name ""
	enclosing int             // open steps whose function runs, and has an open step inside it
	heldBack  int             // open steps that a drain does not let start. drain.go counts them
	parked    waitList        // open steps that wait
	closed    bool            // no step can begin
	// unusedResults estimates how many goroutines are busy between two steps. It rises when a step returns, and falls when a
	// step is called, but not below 0. While it is above 0, the scheduler waits longer before it releases the run.
	unusedResults int
	lastChange    time.Time // when change was last called
}

func newOpenSteps(w *runWriter) *openSteps {
	a := &openSteps{writer: w, changed: make(chan struct{}, 1), named: map[string]bool{}}
	a.exited.L = &a.mu
	return a
}

// change calls f with the mutex, and wakes the scheduler. It also ends the work of a draining host when nothing more can finish.
func (a *openSteps) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	a.lastChange = time.Now()
	// The drain is over if it holds a step back, no other step works, and no parked wait is worth waiting for. finishInDrain
	// finds such waits, for example a short sleep inside another step.
	if a.heldBack > 0 && a.onlyWaits() && !a.parked.finishInDrain() {
		a.writer.stop(ErrDrained)
	}
	a.wake()
}

// wake makes the scheduler check the waits again.
func (a *openSteps) wake() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// onlyWaits reports whether steps are open, and none of them works. An unwanted wait, such as one whose context has ended,
// counts as work, because its step is about to return. The caller holds the mutex.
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

// exit closes a step that enter has opened.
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

// count adds n to the open steps of a scope. That can change whether the scope encloses steps, so it takes the scope out
// of a.enclosing before, and puts it back afterwards. The caller holds the mutex.
func (a *openSteps) count(s *scope, n int) {
	if s.encloses() {
		a.enclosing--
	}
	a.open, s.open = a.open+n, s.open+n
	if s.encloses() {
		a.enclosing++
	}
}

// encloses reports whether the scope is a step whose function still runs, and has open steps inside it. The host assumes
// that such a function only waits for these steps.
func (s *scope) encloses() bool { return s.parent != nil && s.open > 0 && !s.done }

// end records that the function of a scope has returned or timed out. This ends its sleeps, inboxes and calls.
func (a *openSteps) end(s *scope, failed bool) {
	// If the function has failed, a step that it calls from now on is marked as late in its start record.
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

// park adds a wait to those that the scheduler watches.
func (a *openSteps) park(w *wait) { a.change(func() { a.parked = append(a.parked, w) }) }

// recordArrivals tells the parked waits which children have ended, and whether a message has come.
func (a *openSteps) recordArrivals(arrived client.Arrived, messageAt event.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.parked.recordArrivals(arrived, messageAt)
}

// unpark removes a wait from the parked ones, and reports whether it was still among them.
func (a *openSteps) unpark(w *wait) (found bool) {
	a.change(func() {
		at := slices.Index(a.parked, w)
		if found = at >= 0; found {
			a.parked = slices.Delete(a.parked, at, at+1)
		}
	})
	return found
}

// resume is called when a step continues a wait of an earlier host, and has not yet found out whether that wait is over. It may
// have ended before the other waits of the scope, so none of these gets its result meanwhile. The caller must call resumed
// when the wait is parked or has ended. Further calls of resumed do nothing.
func (a *openSteps) resume(s *scope) (resumed func()) {
	a.change(func() { s.resuming++ })
	return sync.OnceFunc(func() { a.change(func() { s.resuming-- }) })
}
