package steps

import (
	"context"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// places counts the runs on which a host works. One goroutine takes places, and any goroutine leaves one.
type places struct {
	limit int
	freed chan struct{} // gets a token when a place is left

	mu     sync.Mutex
	taken  int
	left   time.Time // when a place was last left, or when the host began
	newest map[event.RunID]*place
}

// place is the work on one run at one epoch.
type place struct {
	run    event.RunID
	stop   context.CancelCauseFunc
	before <-chan struct{} // the done of an older epoch on this host, or nil
	done   chan struct{}
}

func newPlaces(limit int) *places {
	return &places{limit: limit, freed: make(chan struct{}, 1), left: time.Now(), newest: map[event.RunID]*place{}}
}

func (ps *places) free() int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return max(ps.limit-ps.taken, 0)
}

// emptyFor returns how long the host has been without a run.
func (ps *places) emptyFor() (d time.Duration, empty bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return time.Since(ps.left), ps.taken == 0
}

// await waits until a place is free or ctx ends.
func (ps *places) await(ctx context.Context) {
	for ps.free() == 0 && ctx.Err() == nil {
		select {
		case <-ps.freed:
		case <-ctx.Done():
		}
	}
}

// take gives a run a place. A host that was paused until its lease expired can get the same run again. take then stops
// the work at the older epoch.
func (ps *places) take(run event.Run, stop context.CancelCauseFunc) *place {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := &place{run: run.RunID, stop: stop, done: make(chan struct{})}
	if old := ps.newest[run.RunID]; old != nil {
		old.stop(&event.Fenced{CurrentEpoch: run.Epoch})
		p.before = old.done
	}
	ps.newest[run.RunID] = p
	ps.taken++
	return p
}

// awaitTurn waits until the work at an older epoch has ended.
func (p *place) awaitTurn() {
	if p.before != nil {
		<-p.before
	}
}

func (ps *places) leave(p *place) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.newest[p.run] == p {
		delete(ps.newest, p.run)
	}
	ps.taken, ps.left = ps.taken-1, time.Now()
	close(p.done)
	select {
	case ps.freed <- struct{}{}:
	default:
	}
}
