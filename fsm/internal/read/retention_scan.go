package read

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/fsm/upkeep"
)

// The leader's search for ended runs whose retention time is over. For each such run it returns a verdict, which is a command to
// purge the run that Apply checks again. It scans the index of ended runs, which has two parts:
//
//   - EndedByEnd has the runs under the cluster's retention, sorted by their end. Such a run is due when it is too old
//     (MaxAgeMs), or when too many newer runs have ended (MaxRuns).
//   - EndedByTerm has the runs with their own retention time (their term), sorted by the time at which it is over.
//
// A run that is due can still have to stay, for example while its interrupt is pending. A search skips such runs, and the next
// search continues after them. Only from time to time does a search start from the beginning.
//
// One search is a [purgeScan]. [retentionSearch] has the position that one search leaves for the next.

const (
	// searchAgain is the time after which skipped runs are checked again, because their interrupts may have been
	// resumed, or their callers may have ended.
	searchAgain = 10 * time.Minute
	// Skipped runs are checked again sooner, but not before searchSoon, if that is cheap: the searches may take
	// 1/searchShare of the time.
	searchSoon  = 5 * time.Second
	searchShare = 50
	// maxChecked is the maximum number of runs or streams that one search checks.
	maxChecked = 1000
)

// retentionSearch stores how far the leader's search for runs to purge has come. The next search can continue there, because a
// run that ends later normally gets its entry after that position. For the exception, see [retentionSearch.stepBack].
type retentionSearch struct {
	state *state.State

	ended *upkeep.EndedIndex // says whether the index is complete (Whole), and whether entries have moved (Moved)

	mu        sync.Mutex
	store     *stored.Store   // the store that was searched
	retention event.Retention // the setting for which it was searched
	began     time.Time       // when the search last started from the beginning
	worked    time.Duration   // the time that the searches have taken since then
	skipped   bool            // these searches have skipped a run that must stay
	from      [2][]byte       // for each part of the index, the first entry to check
	passed    uint64          // how many skipped runs are before from[EndedByEnd]; they count for MaxRuns

	// For stepBack.
	flushed uint64 // the last log entry that Badger had during the previous search
	since   []byte // runs that are flushed after that entry get this key in EndedByTerm, or a higher one
}

// begin starts the search from the beginning if its position is outdated: after a restore, after a change of the cluster's
// retention or of a run's own retention time (moved), and when it is time to check the skipped runs again.
func (s *retentionSearch) begin(st *stored.Store, retention event.Retention) {
	moved := s.ended.Moved.Swap(false)
	same := s.store == st && reflect.DeepEqual(s.retention.MaxAgeMs, retention.MaxAgeMs) && reflect.DeepEqual(s.retention.MaxRuns, retention.MaxRuns)
	again := searchAgain
	if s.skipped {
		again = min(again, max(searchSoon, searchShare*s.worked))
	}
	if same && !moved && time.Since(s.began) < again {
		return
	}
	s.store, s.retention, s.began, s.worked, s.skipped, s.passed = st, retention, time.Now(), 0, false, 0
	s.from = [2][]byte{{stored.KeyEnded, stored.EndedByEnd}, {stored.KeyEnded, stored.EndedByTerm}}
}

// stepBack lets the search see the runs that were flushed since the previous one. For example, the search waits at a run that is
// due in a month, and a run ends whose own retention time is a minute. The new entry is then before the search's position.
func (s *retentionSearch) stepBack(txn *badger.Txn) error {
	since, flushed, err := stored.EndedSince(txn)
	// If nothing was flushed since the previous search, the index has no new entries.
	if err != nil || flushed == s.flushed {
		return err
	}
	if bytes.Compare(s.since, s.from[stored.EndedByTerm]) < 0 {
		s.from[stored.EndedByTerm] = s.since
	}
	s.since, s.flushed = since, flushed
	return nil
}

// overdueRuns returns at most limit verdicts about runs whose retention time is over, the oldest first. unreadable
// contains the errors for runs that could not be checked.
func (s *retentionSearch) overdueRuns(limit int) (due []event.Command, unreadable []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, st := s.newPurgeScan(limit)
	if st == nil {
		return nil, nil
	}
	defer st.Release()
	s.begin(st, p.retention)
	defer func(began time.Time) { s.worked += time.Since(began) }(time.Now())
	err := st.ViewWhole(func(txn *badger.Txn) error {
		return errors.Join(s.stepBack(txn), p.part(txn, s, stored.EndedByTerm), p.part(txn, s, stored.EndedByEnd))
	})
	if err != nil {
		p.unreadable = append(p.unreadable, s.state.StopIfDamaged(err))
	}
	// The flusher removes the outdated entries, so that no search reads them again.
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
	interrupts, _ := simplelru.NewLRU[event.ThreadID, map[stored.Fingerprint]*stored.Interrupt](searchedInterrupts, nil) // the size is valid
	return &purgeScan{
		state: s.state, limit: limit, now: s.state.ClocksNow().Now, retention: s.state.Active.Meta.Retention.Retention, retained: s.state.Retained(),
		interrupts: interrupts,
	}, s.state.Store
}

// purgeScan is one search.
type purgeScan struct {
	state     *state.State
	limit     int
	now       event.Time
	retention event.Retention
	retained  uint64 // the number of ended runs under the cluster's retention

	seen       int // how many entries this search has checked
	due        []event.Command
	unreadable []error
	stale      [][]byte // outdated entries

	interrupts simplelru.LRUCache[event.ThreadID, map[stored.Fingerprint]*stored.Interrupt] // the interrupts that were read
}

// searchedInterrupts is the number of threads whose interrupts one search caches.
const searchedInterrupts = 64

// interruptsOf returns a thread's interrupts. They are read only once, because a thread can have many runs. If an
// interrupt is resumed in the meantime, Apply notices it.
func (p *purgeScan) interruptsOf(id event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	if all, ok := p.interrupts.Get(id); ok {
		return all, nil
	}
	var head stored.ThreadHead
	err := p.state.Lookup(func() (err error) { head, err = p.state.FindThread(id); return err })
	if err != nil || head.Interrupts == 0 {
		return nil, err
	}
	t, err := NewThreadSnapshot(p.state, id)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	all, err := t.AllInterrupts()
	if err == nil {
		p.interrupts.Add(id, all)
	}
	return all, err
}

// part scans one part of the index, from where the previous search ended. It adds its verdicts to p.due, and moves the position
// in s.
func (p *purgeScan) part(txn *badger.Txn, s *retentionSearch, part byte) error {
	older := uint64(0) // how many runs are in this part of the index before the current entry
	if part == stored.EndedByEnd {
		older = s.passed
	}
	first, noneDue := true, true // noneDue: no entry so far was due
	return badgerdb.ScanFrom(txn, []byte{stored.KeyEnded, part}, s.from[part], func(key, id []byte) (bool, error) {
		if first {
			s.from[part], first = key, false // removed entries before it are not read again
		}
		// newer is how many retained runs have ended after this one, which MaxRuns limits.
		newer := p.retained - min(p.retained, older+1)
		if len(p.due) == p.limit || p.seen == maxChecked || !p.mayBeDue(part, stored.EndedTime(key), newer) {
			return false, nil
		}
		p.seen++
		outcome, err := p.checkEntry(key, event.RunID(id), newer)
		if err != nil {
			p.unreadable = append(p.unreadable, fmt.Errorf("run %s: %w", id, p.state.StopIfDamaged(err)))
		}
		s.skipped = s.skipped || outcome == entryStays && err == nil
		if outcome == entryStays || outcome == entryDue {
			older++
		}
		// The next search begins after this entry only if no entry so far was due. A due entry must be seen again, because its
		// verdict can be lost. A key with an appended zero byte is the next possible key.
		if noneDue = noneDue && outcome != entryDue; noneDue {
			s.from[part] = append(slices.Clone(key), 0)
			if part == stored.EndedByEnd {
				s.passed = older
			}
		}
		return true, nil
	})
}

// mayBeDue decides from the index alone whether an entry's run can be purged. If not, no later entry can.
func (p *purgeScan) mayBeDue(part byte, at event.Time, newer uint64) bool {
	if part == stored.EndedByTerm {
		return at <= p.now
	}
	return p.retention.MaxAgeMs != nil && at+event.Time(*p.retention.MaxAgeMs) <= p.now || p.retention.MaxRuns != nil && newer >= uint64(*p.retention.MaxRuns)
}

// entryOutcome is the result for one entry of the index.
type entryOutcome int

const (
	entryGone  entryOutcome = iota // its run was deleted, or has another key in the index
	entryStays                     // its run is kept for now, or cannot be read
	entryDue
)

// checkEntry checks an entry's run as Apply will do, and reads the same data. So unreadable data is found before the verdict
// is in the log, where it would stop every node.
func (p *purgeScan) checkEntry(key []byte, id event.RunID, newer uint64) (entryOutcome, error) {
	s := p.state
	var r stored.Run
	err := s.Lookup(func() error {
		found, err := s.FindRun(id)
		if err == nil {
			r = *found
		}
		return err
	})
	switch {
	case errors.Is(err, event.ErrRunDeleted):
		return entryGone, nil
	case errors.Is(err, event.ErrRunNotFound): // it is forgotten
		p.stale = append(p.stale, slices.Clone(key))
		return entryGone, nil
	case err != nil:
		return entryStays, err
	// The run's retention time has changed, or a new run has its id. So the entry is outdated.
	case !bytes.Equal(stored.EndedKey(&r), key):
		p.stale = append(p.stale, slices.Clone(key))
		return entryGone, nil
	}
	// A pending interrupt can keep the run. Read the interrupts first, and give them to RetentionExpired through its callback.
	interrupts := make(map[event.ThreadID]map[stored.Fingerprint]*stored.Interrupt)
	for _, thread := range state.ThreadsOf(&r) {
		if interrupts[thread], err = p.interruptsOf(thread); err != nil {
			return entryStays, err
		}
	}
	over := false
	err = s.Lookup(func() (err error) {
		over, err = s.RetentionExpired(&r, p.now, newer, func(_ *stored.ThreadHead, id event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
			return interrupts[id], nil
		})
		return err
	})
	if err != nil || !over {
		return entryStays, err
	}
	p.due = append(p.due, event.PurgeRun{Run: id, Newer: newer})
	return entryDue, nil
}
