package steps

import (
	"context"
	"log/slog"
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

	mu       sync.Mutex
	reserved int           // for the open claim
	wanted   chan struct{} // closed when a run waits for a place. nil if that has happened, or no claim is open
	runs     int           // with or without a place
	taken    int           // runs with a place
	waiting  []*place      // they get the next free places, before any claim
	left     time.Time     // when a run last ended, or when the host began
	newest   map[event.RunID]*place
}

// place is the work on one run at one epoch.
type place struct {
	of      *places
	claimed client.ClaimedRun
	logger  *slog.Logger // of the host
	stop    context.CancelCauseFunc
	before  <-chan struct{} // the done of an older epoch on this host, or nil
	done    chan struct{}

	// The following belong to the call of Serve.
	instance string
	skips    *skips

	// The following are protected by the mutex of the places.
	taken bool
	given chan struct{} // closed when the run has got its place back
}

func newPlaces(limit int) *places {
	return &places{limit: limit, freed: make(chan struct{}, 1), left: time.Now(), newest: map[event.RunID]*place{}}
}

func (ps *places) free() int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.limit - ps.taken
}

// reserve keeps up to n places for a claim. wanted is closed if a run needs one of them. The caller must call take for
// each run of the claim, and then unreserve.
func (ps *places) reserve(n int) (reserved int, wanted <-chan struct{}) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.reserved, ps.wanted = min(n, ps.limit-ps.taken), make(chan struct{})
	return ps.reserved, ps.wanted
}

func (ps *places) unreserve() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.reserved, ps.wanted = 0, nil
	ps.give()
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

// take gives a reserved place to a run. A host can get a run again before its work at the older epoch has ended, for
// example after a pause. take then stops that work.
func (ps *places) take(claimed client.ClaimedRun, stop context.CancelCauseFunc) *place {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := &place{of: ps, claimed: claimed, stop: stop, taken: true, done: make(chan struct{})}
	if old := ps.newest[claimed.RunID]; old != nil {
		old.stop(&event.Fenced{CurrentEpoch: claimed.Epoch})
		p.before = old.done
	}
	ps.newest[claimed.RunID] = p
	ps.runs, ps.taken, ps.reserved = ps.runs+1, ps.taken+1, max(ps.reserved-1, 0)
	return p
}

// give gives the free places to the runs that wait. The caller holds the mutex.
func (ps *places) give() {
	for ; ps.taken+ps.reserved < ps.limit && len(ps.waiting) > 0; ps.taken++ {
		p := ps.waiting[0]
		p.taken, ps.waiting = true, slices.Delete(ps.waiting, 0, 1)
		close(p.given)
	}
	if len(ps.waiting) > 0 && ps.wanted != nil {
		close(ps.wanted)
		ps.wanted = nil
	}
}

// awaitTurn waits until the work at an older epoch has ended.
func (p *place) awaitTurn() {
	if p.before != nil {
		<-p.before
	}
}

// occupy waits until the run has a place again, or ctx ends. In the second case, only leave may follow.
func (p *place) occupy(ctx context.Context) {
	ps, given := p.of, make(chan struct{})
	ps.mu.Lock()
	p.given, ps.waiting = given, append(ps.waiting, p)
	ps.give()
	ps.mu.Unlock()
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
