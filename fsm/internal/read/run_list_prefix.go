package read

import (
	"bytes"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How a list finds the runs whose ids have a prefix. Ids are sorted by name, but lists are in order of creation. So there are
// two ways:
//
//   - A lookup reads all ids with the prefix, and sorts their runs. That is cheap if few ids have the prefix.
//   - A walk iterates over an index in order of creation, and skips the other runs. That is cheap if most ids have it.
//
// A list first tries a small lookup, and then walks. Whenever the walk has skipped many runs, the list tries a larger lookup,
// which may cost about as much as the walk did ([runMerge.walkIndex]). So the cost has a limit that does not depend on how
// many other runs there are.
const (
	// fewPrefixed is how many ids the first lookup may read.
	fewPrefixed = 200
	// The next two are how many runs a walk skips before it first tries a lookup. maxSkippedHeads is for the index of all runs.
	// To skip a run costs less there, because that index contains the heads.
	maxSkippedHeads = 1000
	maxSkipped      = 200
	idsPerSkip      = 8  // how many ids a lookup may read for each skipped run
	runsPerThread   = 16 // to read so many runs of a thread costs as much as to find the thread
)

// prefixLookup finds the runs whose own ids have a prefix, or those of their threads, or both.
type prefixLookup struct {
	prefix        string // empty: the query has none
	runs, threads bool
}

// lookupOf returns the narrowest lookup that finds all runs of a query. GrantedPrefix is what the caller may read: a prefix of
// the run id or of the thread id. A prefix from the query's filters replaces it only if it extends it. So the lookup never
// leaves the caller's grant.
func lookupOf(q *event.RunQuery) prefixLookup {
	best := prefixLookup{prefix: q.GrantedPrefix, runs: true, threads: true}
	for _, p := range []prefixLookup{{prefix: q.ThreadPrefix, threads: true}, {prefix: q.Prefix, runs: true}} {
		if strings.HasPrefix(p.prefix, best.prefix) {
			best = p
		}
	}
	return best
}

// find returns the runs in Badger, in order of creation. most is the largest number of ids that it may read. If that is not
// enough, it gives up, and whole is false.
func (p prefixLookup) find(v *stored.View, most int) (sids []stored.StreamID, whole bool, err error) {
	if p.runs {
		if sids, whole, err = runsWithPrefix(v.Txn, p.prefix, most); !whole || err != nil {
			return nil, false, err
		}
	}
	if p.threads {
		threads, whole, err := v.Store.ThreadIDs(v.Txn, p.prefix, most)
		if whole {
			sids, whole = appendRunsOf(sids, v.Txn, threads, most*runsPerThread)
		}
		if !whole {
			return nil, false, err
		}
	}
	sortSIDs(sids)
	return slices.Compact(sids), true, nil
}

func runsWithPrefix(txn *badger.Txn, prefix string, most int) (sids []stored.StreamID, whole bool, err error) {
	err = badgerdb.ScanFrom(txn, append([]byte{stored.KeyName}, prefix...), nil, func(_, value []byte) (bool, error) {
		n, err := stored.DecodeName(value)
		if most--; err == nil && !n.Deleted {
			sids = append(sids, n.SID)
		}
		return most >= 0, err
	})
	return sids, most >= 0, err
}

// appendRunsOf appends the runs of threads. It returns false if the result would be longer than most.
func appendRunsOf(sids []stored.StreamID, txn *badger.Txn, threads []event.ThreadID, most int) ([]stored.StreamID, bool) {
	indexes := make([][]byte, len(threads))
	for i, thread := range threads {
		fp := stored.FingerprintOf(thread)
		indexes[i] = append([]byte{stored.KeyThread}, fp[:]...)
	}
	slices.SortFunc(indexes, bytes.Compare) // seeks in order are faster
	it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte{stored.KeyThread}})
	defer it.Close()
	for _, index := range indexes {
		for it.Seek(index); it.ValidForPrefix(index); it.Next() {
			if sids = append(sids, stored.StreamID(it.Item().Key()[len(index):])); len(sids) > most {
				return nil, false
			}
		}
	}
	return sids, true
}

func sortSIDs(sids []stored.StreamID) {
	slices.SortFunc(sids, func(a, b stored.StreamID) int { return bytes.Compare(a[:], b[:]) })
}

// fewRuns contains the runs that a [prefixLookup] has found.
type fewRuns struct {
	view *stored.View // nil if there are too many
	sids []stored.StreamID
}

// findFew looks up the runs with a prefix, if they are few. The caller closes the view.
func findFew(s *state.State, lookup prefixLookup) (few fewRuns, err error) {
	// Open a view of Badger under the state's lock.
	if err = s.Lookup(func() error { few.view = s.View(); return nil }); err != nil {
		return few, err
	}
	var whole bool
	if few.sids, whole, err = lookup.find(few.view, fewPrefixed); !whole {
		few.view.Close()
		few.view = nil
	}
	return few, err
}
