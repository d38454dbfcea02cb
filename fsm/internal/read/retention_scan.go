package read

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/fsm/upkeep"
)

// The leader's search for ended runs whose retention time is over. It scans the index of ended runs, which has two parts:
//
//   - EndedByEnd has the runs under the cluster's retention, sorted by their end. Such a run is due when it is too old
//     (MaxAgeMs), or when too many newer runs have ended (MaxRuns).
//   - EndedByTerm has the runs with their own retention time (their term), sorted by the time at which it is over.
//
// For example, a part has the runs A, B, C and D. A is old enough, but must stay, because its interrupt is pending. B is due, and C
// is too young. The scan returns a verdict to purge B, and stops at C. The next scan skips A, and begins at B, because a verdict
// can be lost.

// maxChecked is the maximum number of runs or streams that one scan checks.
const maxChecked = 1000

// retentionSearch is the series of all scans.
type retentionSearch struct {
	state *state.State
	ended *upkeep.EndedIndex // says whether the index is complete (Whole), and whether entries have moved (Moved)

	mu       sync.Mutex
	position scanPosition
}

// purgeScan is one scan.
type purgeScan struct {
	state     *state.State
	limit     int
	now       event.Time
	retention event.Retention
	retained  uint64 // the number of ended runs under the cluster's retention

	checked    int // entries
	due        []command.Command
	unreadable []error
	stale      [][]byte // outdated entries

	interrupts simplelru.LRUCache[event.ThreadID, interruptsByID] // see [purgeScan.interruptsOf]
}

// overdueRuns returns at most limit verdicts about runs whose retention time is over, the oldest first. unreadable
// contains the errors for runs that could not be checked.
func (s *retentionSearch) overdueRuns(limit int) (due []command.Command, unreadable []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, st := s.newPurgeScan(limit)
	if st == nil {
		return nil, nil
	}
	defer st.Release()
	at := &s.position
	at.restartIfOutdated(st, p.retention, s.ended.Moved.Swap(false))
	defer func(began time.Time) { at.worked += time.Since(began) }(time.Now())
	err := st.ViewWhole(func(txn *badger.Txn) error {
		// stepBack moves the position back in EndedByTerm, where runs that were flushed meanwhile can come before it.
		return errors.Join(at.stepBack(txn), p.scanPart(txn, at, stored.EndedByTerm), p.scanPart(txn, at, stored.EndedByEnd))
	})
	if err != nil {
		p.unreadable = append(p.unreadable, s.state.StopIfDamaged(err))
	}
	// The flusher removes the outdated entries, so that no scan reads them again.
	if len(p.stale) > 0 {
		s.state.Tasks.Offer(st, func() error { return st.Remove(p.stale) })
	}
	return p.due, p.unreadable
}

// newPurgeScan collects the data by which runs are checked, and returns the store to search. The caller releases the store.
// If nothing can be purged now, the store is nil.
func (s *retentionSearch) newPurgeScan(limit int) (*purgeScan, *stored.Store) {
	s.state.Mu.RLock()
	defer s.state.Mu.RUnlock()
	// Nothing is purged while the index of ended runs is incomplete, or while retention is suspended.
	if s.state.Store == nil || !s.ended.Whole.Load() || s.state.Active.Meta.Retention.Suspended {
		return nil, nil
	}
	s.state.Store.Hold()
	interrupts, _ := simplelru.NewLRU[event.ThreadID, interruptsByID](searchedInterrupts, nil) // the size is valid
	return &purgeScan{
		state: s.state, limit: limit, now: s.state.ClocksNow().Now, retention: s.state.Active.Meta.Retention.Retention, retained: s.state.Retained(),
		interrupts: interrupts,
	}, s.state.Store
}

// scanPart scans one part of the index. It adds its verdicts to p.due, and moves the position up to the first run that is due.
func (p *purgeScan) scanPart(txn *badger.Txn, at *scanPosition, part byte) error {
	older := uint64(0) // how many runs are in this part of the index before the current entry
	if part == stored.EndedByEnd {
		older = at.runsBefore
	}
	isFirst, foundDue := true, false
	return badgerdb.ScanFrom(txn, []byte{stored.KeyEnded, part}, at.from[part], func(key, id []byte) (goOn bool, _ error) {
		if isFirst {
			at.from[part], isFirst = key, false // removed entries before it are not read again
		}
		newer := p.retained - min(p.retained, older+1) // how many retained runs have ended after this one
		if len(p.due) == p.limit || p.checked == maxChecked || !p.mayBeDue(part, stored.EndedTime(key), newer) {
			return false, nil
		}
		p.checked++
		outcome, err := p.checkEntry(key, event.RunID(id), newer)
		switch {
		case err != nil:
			p.unreadable = append(p.unreadable, fmt.Errorf("run %s: %w", id, p.state.StopIfDamaged(err)))
		case outcome == entryStays:
			at.hasSkipped = true
		case outcome == entryDue:
			foundDue = true
		}
		if outcome != entryGone {
			older++
		}
		if !foundDue {
			at.moveBehind(part, key, older)
		}
		return true, nil
	})
}

// mayBeDue decides from the index alone whether an entry's run can be purged. If not, no later entry can.
func (p *purgeScan) mayBeDue(part byte, at event.Time, newer uint64) bool {
	if part == stored.EndedByTerm {
		return at <= p.now
	}
	isTooOld := p.retention.MaxAgeMs != nil && at+event.Time(*p.retention.MaxAgeMs) <= p.now
	hasTooManyNewer := p.retention.MaxRuns != nil && newer >= uint64(*p.retention.MaxRuns)
	return isTooOld || hasTooManyNewer
}
