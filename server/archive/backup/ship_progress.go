package backup

import (
	"cmp"
	"fmt"
	"maps"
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
	// Lag is the age of the oldest applied entry that a restore would not include, but at most the time since the call of [New].
	// If there is such an entry, Lag is at least 1 ms. So a script can wait for 0.
	Lag time.Duration
	// BaseIndex and BaseAt are the index and the log time of the newest base. 0: there is none.
	BaseIndex uint64
	BaseAt    event.Time
	// Settled is true if the two newest bases both contain the present state. Then a new base would change nothing.
	Settled bool
	// Erased is the log index up to which deletions have reached the backup. If an entry up to there has deleted content, no
	// base and no log object has that content any more. If it has removed a pack (an object with archived runs) from the state,
	// no base and no log object needs that pack.
	Erased uint64
	// Err is the reason why the last log object or the last base that Run needed was not written. It matches
	// [event.ErrArchiveDamaged] while the backup lacks entries that it once had.
	Err error
}

// progress is what a shipper knows about the backup in the bucket. The backup consists of bases (copies of the state) and log
// objects (ranges of Raft entries). The shipper learns about them from its own uploads, and from surveys, which are listings of
// the whole backup.
//
// The shipper has written the entries from `from` to `shipped` without a gap. The bucket's other objects lead to the
// state at `reach`. If the two parts meet, the backup is complete. Otherwise it needs a new base. For example, with reach 100
// and shipped 150, a restore gets to entry 150 if from is 101, but only to entry 100 if from is 120.
type progress struct {
	state State
	gap   chan struct{} // capacity 1: the backup may need a base

	mu            sync.Mutex
	from, shipped uint64    // Invariant: from <= shipped+1
	reach         uint64    // 0: there is no usable base, or the bucket is not listed yet
	shippedAt     time.Time // when the entry at shipped was the newest one
	behindSince   time.Time // the time from which Status.Lag counts. Zero: the backup includes all applied entries

	highestBackedUp uint64           // the highest index that the backup is known to have had
	end             object           // the last object that a restore needs
	sizes           map[string]int64 // of the objects, when they were written or first listed
	losses          int              // how often the end was missing

	// These fields are from the last survey. See the fields Listed, BaseAt and Erased of [Status].
	listed bool
	bases  []baseName // the newest one last
	baseAt event.Time
	erased uint64

	logErr, baseErr error
}

func newProgress(state State) *progress {
	return &progress{state: state, gap: make(chan struct{}, 1), behindSince: time.Now(), sizes: make(map[string]int64)}
}

func (p *progress) status() Status {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Status{
		Listed: p.listed, BackedUpIndex: p.backedUp(), BaseAt: p.baseAt, Erased: p.erased, Err: cmp.Or(p.logErr, p.baseErr),
	}
	// A restore now gets less far than it once did, so the bucket has lost objects. Before the first survey, reach is 0 only
	// because it is not known. That is no loss, unless an upload has found one.
	if (p.listed || p.losses > 0) && s.BackedUpIndex < p.highestBackedUp {
		s.Err = lostEntries{reach: s.BackedUpIndex, highestBackedUp: p.highestBackedUp, repair: p.baseErr}
	}
	if s.BackedUpIndex < applied {
		s.Lag = max(time.Since(cmp.Or(p.behindSince, time.Now())), time.Millisecond)
	}
	if n := len(p.bases); n > 0 {
		s.BaseIndex = p.bases[n-1].index
		s.Settled = n > 1 && p.bases[n-2].index >= applied && p.complete()
	}
	return s
}

// lostEntries means that the bucket has lost objects of the backup.
type lostEntries struct {
	reach, highestBackedUp uint64
	repair                 error // why the last attempt to close the gap has failed
}

func (e lostEntries) Error() string {
	text := fmt.Sprintf("%v: objects of the backup are missing or were changed. It had the entries up to %d, and ", event.ErrArchiveDamaged, e.highestBackedUp)
	if e.reach == 0 {
		text += "now it may not be restorable"
	} else {
		text += fmt.Sprintf("a restore now ends at entry %d", e.reach)
	}
	if e.repair != nil {
		return fmt.Sprintf("%s. The repair has failed: %v", text, e.repair)
	}
	return text + ". The leader writes a new base"
}

func (lostEntries) Unwrap() error { return event.ErrArchiveDamaged }

// complete reports whether a restore includes all that the shipper has written. The caller holds mu.
func (p *progress) complete() bool { return p.reach > 0 && p.reach+1 >= p.from }

// backedUp returns the last entry that a restore includes. The caller holds mu.
func (p *progress) backedUp() uint64 {
	if p.complete() {
		return max(p.reach, p.shipped)
	}
	return p.reach
}

func (p *progress) needsBase() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.complete()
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

// recordApplied records that there are entries to ship.
func (p *progress) recordApplied() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.behindSince.IsZero() {
		p.behindSince = time.Now()
	}
}

// recordEarlierEnd records that the backup of earlier leaders ends at index.
func (p *progress) recordEarlierEnd(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.highestBackedUp = index
}

// recordLog records a written log object. Its last entry was the newest one at the given time.
func (p *progress) recordLog(o object, newestAt time.Time) {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shipped, p.shippedAt, p.sizes[o.key] = o.last, newestAt, o.size
	// o becomes the end, unless the end is a base that includes o's entries. That base stays in the bucket longer than o.
	if o.last > p.end.last {
		p.end = o
	}
	p.caughtUp(applied)
}

func (p *progress) lastObject() object {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end
}

// recordLoss records that the last object of the backup is missing. Until a survey shows what is left, the status assumes that
// nothing can be restored.
func (p *progress) recordLoss() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.losses++
	p.reach = 0
	p.fallBehind()
}

// forget lets the backup continue without an object that is lost.
func (p *progress) forget(o object) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.end == o {
		p.end = object{}
	}
}

// changed reports whether an object had another size before.
func (p *progress) changed(o object) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	size, known := p.sizes[o.key]
	return known && size != o.size
}

// beginSurvey notes the next entry and the number of losses, so that recordSurvey can tell what has happened during the survey.
func (p *progress) beginSurvey() surveyResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	return surveyResult{next: p.shipped + 1, losses: p.losses}
}

// recordSurvey replaces what is known about the bucket with the result of a survey. Uploads continue while a survey runs, so its
// listing can lack the log objects from the entry survey.next on. What is known about these objects is kept.
func (p *progress) recordSurvey(survey surveyResult) {
	applied, _ := p.state.StateHash()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listed, p.bases, p.baseAt = true, survey.bases, survey.baseAt
	// The oldest listed object begins at survey.start(), so what was deleted up to there is gone. But log objects with the
	// entries from survey.next on may still arrive, and can have text that a later entry has deleted.
	p.erased = min(survey.start(), survey.next-1)
	p.from, p.reach = max(p.from, survey.next), survey.reach
	// An upload has found a loss during the survey. The listing can be older than that loss, so its reach is not believed.
	if p.losses != survey.losses {
		p.reach = 0
	}
	// Take the end from the listing, unless an upload during the survey has gone further.
	if p.shipped < survey.next || survey.end.last >= p.end.last {
		p.end = survey.end
	}
	// An object keeps the size that was known first, so that [progress.changed] notices another size. Objects that the listing
	// lacks are forgotten, except those that were uploaded during the survey. Their keys sort after uploadsAfter.
	sizes, uploadsAfter := maps.Clone(survey.sizes), logName{first: survey.next}.key()
	for key, size := range p.sizes {
		if _, listed := sizes[key]; listed || key > uploadsAfter {
			sizes[key] = size
		}
	}
	p.sizes = sizes
	if !p.complete() {
		p.fallBehind()
	}
	p.caughtUp(applied)
}

// fallBehind records a gap. The caller holds mu.
func (p *progress) fallBehind() {
	p.signalGap()
	if p.behindSince.IsZero() {
		p.behindSince = time.Now()
	}
}

// caughtUp updates the lag after the bucket got more entries. The caller holds mu.
func (p *progress) caughtUp(applied uint64) {
	p.highestBackedUp = max(p.highestBackedUp, p.backedUp())
	switch {
	case p.backedUp() >= applied:
		p.behindSince = time.Time{}
	case p.complete():
		// The backup has all entries that were applied at shippedAt. So the oldest entry that it lacks is not older than that.
		p.behindSince = latest(p.behindSince, p.shippedAt)
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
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
