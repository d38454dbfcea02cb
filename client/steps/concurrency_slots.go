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

// slotPool enforces [Host.Concurrency]. Each run on which the host works has a slot. A run that only waits for its
// children gives up its slot meanwhile (concurrency_yield.go).
//
// The host gets runs with a claim, a request that waits until the cluster has some. While a claim is open (it has no response
// yet), the pool reserves slots for the runs that it may bring.
type slotPool struct {
	limit int
	freed chan struct{} // gets a token when a run gives up its slot

	// A slot is free, taken by a run, or reserved for the open claim. A run that wants its slot back has priority over that
	// claim. If no slot is free, the pool closes wanted, and the host then ends the claim.
	mu           sync.Mutex
	reserved     int                   // for the open claim
	wanted       chan struct{}         // closed when a run waits for a slot. nil if that has happened, or no claim is open
	runs         int                   // all runs on this host, with or without a slot
	taken        int                   // runs with a slot
	waiting      []*slot               // runs that want a slot back. They get the next free slots, before any claim
	lastRunEnded time.Time             // when a run last ended, or when the host began
	newest       map[event.RunID]*slot // the work at the highest epoch, for each run on this host
}

// slot is one run's entry in the pool, for the work at one epoch. The entry exists until that work ends, also while the run has
// given up its slot. Its field taken says whether the run counts against the concurrency at present.
type slot struct {
	pool           *slotPool
	claimed        client.ClaimedRun
	logger         *slog.Logger // of the host
	stop           context.CancelCauseFunc
	olderEpochDone <-chan struct{} // closed when this host's work on the run at an older epoch has ended. nil: there is none
	done           chan struct{}   // closed when the work at this epoch has ended

	// The following come from the call of Serve that has claimed the run.
	instance  string // the name under which the host gives a run back
	testClock *testClock

	// The following are protected by the mutex of the pool.
	taken   bool
	granted chan struct{} // closed when the run has got its slot back
}

func newSlotPool(limit int) *slotPool {
	return &slotPool{limit: limit, freed: make(chan struct{}, 1), lastRunEnded: time.Now(), newest: map[event.RunID]*slot{}}
}

func (pool *slotPool) free() int {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	return pool.limit - pool.taken
}

// reserve keeps up to n slots for a claim. wanted is closed if a run needs one of them. The caller must call take for
// each run of the claim, and then unreserve.
func (pool *slotPool) reserve(n int) (reserved int, wanted <-chan struct{}) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.reserved, pool.wanted = min(n, pool.limit-pool.taken), make(chan struct{})
	return pool.reserved, pool.wanted
}

func (pool *slotPool) unreserve() {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.reserved, pool.wanted = 0, nil
	pool.grantToWaiting()
}

// emptyFor returns how long the host has been without a run.
func (pool *slotPool) emptyFor() (d time.Duration, empty bool) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	return time.Since(pool.lastRunEnded), pool.runs == 0
}

// await waits until a slot is free or ctx ends. Only one goroutine may call it.
func (pool *slotPool) await(ctx context.Context) {
	for pool.free() == 0 && ctx.Err() == nil {
		select {
		case <-pool.freed:
		case <-ctx.Done():
		}
	}
}

// take gives a reserved slot to a run. A host can get a run again before its work at the older epoch has ended, for
// example after a pause. take then stops that work.
func (pool *slotPool) take(claimed client.ClaimedRun, stop context.CancelCauseFunc) *slot {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	p := &slot{pool: pool, claimed: claimed, stop: stop, taken: true, done: make(chan struct{})}
	if old := pool.newest[claimed.RunID]; old != nil {
		old.stop(&event.Fenced{CurrentEpoch: claimed.Epoch})
		p.olderEpochDone = old.done
	}
	pool.newest[claimed.RunID] = p
	pool.runs, pool.taken, pool.reserved = pool.runs+1, pool.taken+1, max(pool.reserved-1, 0)
	return p
}

// grantToWaiting gives the free slots to the runs that wait. The caller holds the mutex.
func (pool *slotPool) grantToWaiting() {
	for pool.taken+pool.reserved < pool.limit && len(pool.waiting) > 0 {
		p := pool.waiting[0]
		pool.waiting = slices.Delete(pool.waiting, 0, 1)
		p.taken = true
		pool.taken++
		close(p.granted)
	}
	if len(pool.waiting) > 0 && pool.wanted != nil {
		// A run still waits, and the open claim may hold the slot that it needs. Tell the host to end that claim.
		close(pool.wanted)
		pool.wanted = nil
	}
}

// awaitTurn waits until the work at an older epoch has ended.
func (p *slot) awaitTurn() {
	if p.olderEpochDone != nil {
		<-p.olderEpochDone
	}
}

// occupy waits until the run has a slot again, or ctx ends. In the second case, only leave may follow.
func (p *slot) occupy(ctx context.Context) {
	pool, granted := p.pool, make(chan struct{})
	pool.mu.Lock()
	p.granted, pool.waiting = granted, append(pool.waiting, p)
	pool.grantToWaiting()
	pool.mu.Unlock()
	select {
	case <-granted:
	case <-ctx.Done():
	}
}

// vacate gives the slot to another run.
func (p *slot) vacate() {
	pool := p.pool
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.waiting = slices.DeleteFunc(pool.waiting, func(other *slot) bool { return other == p })
	if p.taken {
		p.taken, pool.taken = false, pool.taken-1
		pool.grantToWaiting()
	}
	select {
	case pool.freed <- struct{}{}:
	default:
	}
}

// leave records that the work on the run has ended.
func (p *slot) leave() {
	p.vacate()
	pool := p.pool
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.newest[p.claimed.RunID] == p {
		delete(pool.newest, p.claimed.RunID)
	}
	pool.runs, pool.lastRunEnded = pool.runs-1, time.Now()
	close(p.done)
}
