package backup

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// Status is the progress of a [Shipper].
type Status struct {
	// Listed is true once the shipper has listed the whole backup. Before that, only Lag and Err are complete.
	Listed bool
	// BackedUpIndex is the last entry that a restore would include.
	BackedUpIndex uint64
	// Lag is the age of the oldest applied entry that a restore would not include. It counts at most from [New].
	// If there is such an entry, Lag is at least 1 ms. So a script can wait for 0.
	Lag time.Duration
	// BaseIndex and BaseAt are the index and the log time of the newest base. 0: there is none.
	BaseIndex uint64
	BaseAt    event.Time
	// Settled is true if the two newest bases both contain the present state. Then a new base would change nothing.
	Settled bool
	// Erased is an index. No base and no log object contains what was deleted up to this entry, or needs a pack that
	// the state forgot up to this entry.
	Erased uint64
	// Err is the reason why the last log object or the last base that Run needed was not written.
	Err error
}

// progress is what a shipper knows about the bucket.
//
// The shipper has written the entries from `from` to `shipped` without a gap. The bucket's other objects lead to the
// state at `reach`. If the two parts meet, the backup is whole. Otherwise it needs a new base.
type progress struct {
	state State
	gap   chan struct{} // capacity 1: the backup may need a base

	mu            sync.Mutex
	from, shipped uint64 // Invariant: from <= shipped+1
	reach         uint64 // 0: there is no usable base, or the bucket is not listed yet
	shippedAt     time.Time
	behindSince   time.Time // zero: the backup includes all applied entries

	listed bool
	bases  []baseName // the newest one last
	baseAt event.Time
	erased uint64

	logErr, baseErr error
}

func newProgress(state State) *progress {
	return &progress{state: state, gap: make(chan struct{}, 1), behindSince: time.Now()}
}

func (p *progress) status() Status {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Status{
		Listed: p.listed, BackedUpIndex: p.backedUp(), BaseAt: p.baseAt, Erased: p.erased, Err: cmp.Or(p.logErr, p.baseErr),
	}
	if s.BackedUpIndex < applied {
		s.Lag = max(time.Since(cmp.Or(p.behindSince, time.Now())), time.Millisecond)
	}
	if n := len(p.bases); n > 0 {
		s.BaseIndex = p.bases[n-1].index
		s.Settled = n > 1 && p.bases[n-2].index >= applied && p.whole()
	}
	return s
}

// whole reports whether a restore includes all that the shipper has written. The caller holds mu.
func (p *progress) whole() bool { return p.reach > 0 && p.reach+1 >= p.from }

// backedUp returns the last entry that a restore includes. The caller holds mu.
func (p *progress) backedUp() uint64 {
	if p.whole() {
		return max(p.reach, p.shipped)
	}
	return p.reach
}

func (p *progress) needsBase() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.whole()
}

// next returns the first entry of the next log object.
func (p *progress) next() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shipped + 1
}

// continueAfter makes the log objects continue after index. The entries up to there may not be in the bucket.
func (p *progress) continueAfter(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reach = p.backedUp()
	p.from, p.shipped = index+1, index
	p.signalGap()
}

func (p *progress) signalGap() {
	select {
	case p.gap <- struct{}{}:
	default:
	}
}

// noteApplied notes that there are entries to ship.
func (p *progress) noteApplied() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.behindSince.IsZero() {
		p.behindSince = time.Now()
	}
}

// noteLog notes a written log object. Its last entry was the newest one at the given time.
func (p *progress) noteLog(l logName, newestAt time.Time) {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shipped, p.shippedAt = l.last, newestAt
	p.caughtUp(newestAt, applied)
}

// noteBase notes a written base. It was begun at the given time.
func (p *progress) noteBase(b baseName, logTime event.Time, began time.Time) {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bases = append(p.bases, b)
	p.baseAt, p.reach = logTime, max(p.reach, b.index)
	p.caughtUp(began, applied)
}

// noteListing replaces what is known about the bucket. The listing began when next was the first entry to ship. baseAt
// is the log time of its newest base, or 0 if that is not usable.
func (p *progress) noteListing(l listing, baseAt event.Time, next uint64) {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listed, p.bases, p.baseAt = true, l.bases, baseAt
	p.erased = min(l.start(), next-1)
	p.from, p.reach = max(p.from, next), 0
	if baseAt != 0 {
		p.reach = l.reach(l.bases[len(l.bases)-1].index)
	}
	if !p.whole() {
		p.signalGap()
		if p.behindSince.IsZero() {
			p.behindSince = time.Now()
		}
	}
	p.caughtUp(time.Time{}, applied)
}

// caughtUp updates the lag after the bucket got all that was applied at the given time. The caller holds mu.
func (p *progress) caughtUp(at time.Time, applied uint64) {
	switch {
	case p.backedUp() >= applied:
		p.behindSince = time.Time{}
	case p.whole():
		p.behindSince = slices.MaxFunc([]time.Time{p.behindSince, p.shippedAt, at}, time.Time.Compare)
	}
}

// nameBase returns an unused name for a base of the state at index.
func (p *progress) nameBase(index uint64) baseName {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := baseName{index, 1}
	for _, b := range p.bases {
		if b.index == index {
			name.copy = b.copy + 1
		}
	}
	return name
}
