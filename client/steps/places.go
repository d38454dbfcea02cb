package steps

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// places counts the runs on which a host works. A run that only waits for its children gives up its place meanwhile.
type places struct {
	limit int
	freed chan struct{} // gets a token when a place is left

	mu      sync.Mutex
	runs    int       // with or without a place
	taken   int       // runs with a place
	waiting []*place  // they get the next free places, before any claim
	left    time.Time // when a run last ended, or when the host began
	newest  map[event.RunID]*place
}

// place is the work on one run at one epoch.
type place struct {
	of      *places
	claimed client.ClaimedRun
	stop    context.CancelCauseFunc
	before  <-chan struct{} // the done of an older epoch on this host, or nil
	done    chan struct{}

	// The following are protected by the mutex of the places.
	taken bool
	given chan struct{} // closed when the run has got the place for which it has asked last
}

func newPlaces(limit int) *places {
	return &places{limit: limit, freed: make(chan struct{}, 1), left: time.Now(), newest: map[event.RunID]*place{}}
}

func (ps *places) free() int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.limit - ps.taken
}

// emptyFor returns how long the host has been without a run.
func (ps *places) emptyFor() (d time.Duration, empty bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return time.Since(ps.left), ps.runs == 0
}

// await waits until a place is free or ctx ends. Only one goroutine may call it.
func (ps *places) await(ctx context.Context) {
	for ps.free() == 0 && ctx.Err() == nil {
		select {
		case <-ps.freed:
		case <-ctx.Done():
		}
	}
}

// take asks for a place for a claimed run. There is none if another run has taken its place back during the claim.
//
// A host can get a run again before its work at the older epoch has ended, for example after a pause. take then stops
// that work.
func (ps *places) take(claimed client.ClaimedRun, stop context.CancelCauseFunc) *place {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := &place{of: ps, claimed: claimed, stop: stop, done: make(chan struct{})}
	if old := ps.newest[claimed.RunID]; old != nil {
		old.stop(&event.Fenced{CurrentEpoch: claimed.Epoch})
		p.before = old.done
	}
	ps.newest[claimed.RunID] = p
	ps.runs++
	ps.ask(p)
	return p
}

// ask lets a run wait for a place, unless it has one or waits already. The caller holds the mutex.
func (ps *places) ask(p *place) {
	if !p.taken && !slices.Contains(ps.waiting, p) {
		p.given, ps.waiting = make(chan struct{}), append(ps.waiting, p)
		ps.give()
	}
}

// give gives the free places to the runs that wait. The caller holds the mutex.
func (ps *places) give() {
	for ; ps.taken < ps.limit && len(ps.waiting) > 0; ps.taken++ {
		p := ps.waiting[0]
		p.taken, ps.waiting = true, slices.Delete(ps.waiting, 0, 1)
		close(p.given)
	}
}

// awaitTurn waits until the work at an older epoch has ended, and the run has its place or ctx ends.
func (p *place) awaitTurn(ctx context.Context) {
	if p.before != nil {
		<-p.before
	}
	p.occupy(ctx)
}

// occupy waits until the run has a place or ctx ends.
func (p *place) occupy(ctx context.Context) {
	p.of.mu.Lock()
	p.of.ask(p)
	given := p.given
	p.of.mu.Unlock()
	select {
	case <-given:
	case <-ctx.Done():
	}
}

// vacate gives the place to another run.
func (p *place) vacate() {
	ps := p.of
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.waiting = slices.DeleteFunc(ps.waiting, func(other *place) bool { return other == p })
	if p.taken {
		p.taken, ps.taken = false, ps.taken-1
		ps.give()
	}
	select {
	case ps.freed <- struct{}{}:
	default:
	}
}

// leave notes that the work on the run has ended.
func (p *place) leave() {
	p.vacate()
	ps := p.of
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.newest[p.claimed.RunID] == p {
		delete(ps.newest, p.claimed.RunID)
	}
	ps.runs, ps.left = ps.runs-1, time.Now()
	close(p.done)
}
