package read

import (
	"bytes"
	"reflect"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// The leader scans the index of ended runs for runs to purge. Some old runs must stay, for example while their interrupts are pending.
// To check these in every scan would cost too much. So a scan continues behind the runs that earlier scans have skipped, and only
// from time to time starts from the beginning.

const (
	// searchAgain is the time after which skipped runs are checked again, because their interrupts may have been
	// resumed, or their callers may have ended.
	searchAgain = 10 * time.Minute
	// Skipped runs are checked again sooner, but not before searchSoon, if that is cheap: the scans may take
	// 1/searchShare of the time.
	searchSoon  = 5 * time.Second
	searchShare = 50
)

// scanPosition is where the next scan continues. The index has two parts: EndedByEnd, sorted by the end of the runs, and EndedByTerm,
// sorted by the end of their own retention times.
type scanPosition struct {
	from       [2][]byte // for each part, the first entry to check
	runsBefore uint64    // how many runs stay before from[EndedByEnd]; they count for MaxRuns

	// The position is valid only for these.
	store     *stored.Store
	retention event.Retention

	began      time.Time     // when a scan last started from the beginning
	worked     time.Duration // the time that the scans have taken since then
	hasSkipped bool          // one of them has skipped a run that must stay

	flushed      uint64 // the last log entry that Badger had during the previous scan
	lowestNewKey []byte // runs that are flushed after that entry get this key in EndedByTerm, or a higher one
}

// restartIfOutdated goes back to the beginning after a restore, after a change of the cluster's retention or of a run's own
// retention time (entriesMoved), and when it is time to check the skipped runs again.
func (at *scanPosition) restartIfOutdated(st *stored.Store, retention event.Retention, entriesMoved bool) {
	sameRetention := reflect.DeepEqual(at.retention.MaxAgeMs, retention.MaxAgeMs) && reflect.DeepEqual(at.retention.MaxRuns, retention.MaxRuns)
	if at.store == st && sameRetention && !entriesMoved && time.Since(at.began) < at.restartInterval() {
		return
	}
	at.store, at.retention = st, retention
	at.began, at.worked, at.hasSkipped = time.Now(), 0, false
	at.from = [2][]byte{{stored.KeyEnded, stored.EndedByEnd}, {stored.KeyEnded, stored.EndedByTerm}}
	at.runsBefore = 0
}

func (at *scanPosition) restartInterval() time.Duration {
	if !at.hasSkipped {
		return searchAgain
	}
	return min(searchAgain, max(searchSoon, searchShare*at.worked))
}

// moveBehind lets the next scan of a part begin after key. runs is how many runs stay in that part up to there.
func (at *scanPosition) moveBehind(part byte, key []byte, runs uint64) {
	at.from[part] = append(slices.Clone(key), 0) // the next possible key
	if part == stored.EndedByEnd {
		at.runsBefore = runs
	}
}

// stepBack lets the scan see the runs that were flushed since the previous one. In EndedByEnd, new entries come last anyway. But in
// EndedByTerm, the position can be at a run that is due in a month, when a run ends that is due in a minute.
func (at *scanPosition) stepBack(txn *badger.Txn) error {
	lowestNewKey, flushed, err := stored.EndedSince(txn)
	// If nothing was flushed since the previous scan, the index has no new entries.
	if err != nil || flushed == at.flushed {
		return err
	}
	if bytes.Compare(at.lowestNewKey, at.from[stored.EndedByTerm]) < 0 {
		at.from[stored.EndedByTerm] = at.lowestNewKey
	}
	at.lowestNewKey, at.flushed = lowestNewKey, flushed
	return nil
}
