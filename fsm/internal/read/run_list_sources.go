package read

import (
	"errors"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A list of runs must not read all runs. This file chooses where its candidates come from. There are two sources, both sorted by stream
// id, which is the order of creation:
//
//   - The runs that have changed since the last flush. They are copied from memory (the overlays).
//   - The runs in Badger. They come from the index that fits the query best, such as that of a thread or of a status. If the
//     candidates are few and known, such as the open runs, a list of their stream ids replaces the index.
//
// run_list_merge.go iterates over both.

// lister iterates over the runs that can match a query, in the query's order. It shows one moment: copies from the
// overlays, and a view of Badger that was opened under the same lock.
type lister struct {
	after       stored.StreamID // the cursor: the iteration begins behind this run
	ascending   bool
	query       *event.RunQuery
	lookup      prefixLookup                    // finds the runs by the query's prefix of run ids or of thread ids
	changed     map[stored.StreamID]*stored.Run // changed since the last flush: copies; nil if deleted or no match
	changedSIDs []stored.StreamID               // the keys of changed, in the order of the iteration
	index       []byte                          // the prefix of Badger's index; each key ends with the stream id
	labels      [][]byte                        // further indexes, which must have the run, too
	end         *event.Time                     // the time of creation at which the iteration ends
	border      stored.StreamID                 // of a descending list: from this run up, only those with a recorded start can match
	sids        []stored.StreamID               // the candidates in Badger, in the order of the iteration; only if listed is set
	listed      bool                            // use sids instead of the index
	*stored.View
}

// newLister chooses the source of the candidates, and takes the snapshot. If among is not nil, only the runs whose ids are its
// keys are looked up, and its values are not used. The caller closes the lister.
func newLister(s *state.State, q *event.RunQuery, after stored.StreamID, among map[event.RunID]event.Epoch) (*lister, error) {
	l := &lister{after: after, ascending: q.Ascending, query: q, lookup: lookupOf(q), changed: make(map[stored.StreamID]*stored.Run), index: []byte{stored.KeyHead}}
	// few gets the runs with the query's prefix, and the view of Badger in which they were found. If there are too many, or if
	// they are not looked up, few.view is nil.
	var few fewRuns
	var err error
	switch {
	case among != nil:
		err = l.listByIDs(s, among)
	case l.lookup.prefix != "" && q.ThreadID == "":
		few, err = findFew(s, l.lookup)
	}
	if err != nil {
		return nil, err
	}
	err = l.takeSnapshot(s, q, few)
	if few.view != nil {
		few.view.Close()
	}
	if err != nil {
		return nil, err
	}
	if err := l.narrow(s, q); err != nil {
		l.Close()
		return nil, err
	}
	l.order()
	return l, nil
}

// listByIDs lists the runs with the given ids, if they exist.
func (l *lister) listByIDs(s *state.State, among map[event.RunID]event.Epoch) error {
	l.listed = true
	for id := range among {
		if !strings.HasPrefix(string(id), l.query.Prefix) {
			continue
		}
		err := s.Lookup(func() error {
			n, err := s.FindName(id)
			if err == nil && !n.Deleted {
				l.sids = append(l.sids, n.SID)
			}
			return err
		})
		if err != nil && !errors.Is(err, event.ErrRunNotFound) {
			return err
		}
	}
	sortSIDs(l.sids)
	return nil
}

// takeSnapshot copies the changed runs and opens a view of Badger under one lock. It also chooses the list to iterate over.
func (l *lister) takeSnapshot(s *state.State, q *event.RunQuery, few fewRuns) error {
	// s.Lookup holds the state's shared lock while it calls the function.
	return s.Lookup(func() error {
		overlays := s.Overlays()
		// The overlays are sorted newest first. Go backwards, so that a newer change replaces an older one.
		for _, overlay := range slices.Backward(overlays) {
			for sid, r := range overlay.Runs {
				// A run that is deleted or does not match stays nil. That hides its older head in Badger.
				l.changed[sid] = nil
				if r != nil && matches(r, q) {
					copied := *r
					l.changed[sid] = &copied
				}
			}
		}
		// The runs with the prefix were looked up before this lock was taken. They are complete only if no flush has ended since,
		// which is the case if their view is still the latest.
		if few.view != nil && few.view == s.Latest {
			l.sids, l.listed = few.sids, true
			if openOnly(q) {
				l.sids = slices.DeleteFunc(l.sids, func(sid stored.StreamID) bool { return s.OpenRuns.BySID[sid] == nil })
			}
		}
		l.choose(&s.OpenRuns, s.Agents.Load(), q)
		l.View = s.View()
		return nil
	})
}

// choose selects the smallest list that contains all runs that the query can match.
func (l *lister) choose(open *stored.OpenRuns, agents *command.Agents, q *event.RunQuery) {
	switch {
	case l.listed: // the candidates are known already
	case q.ThreadID != "":
		fp := stored.FingerprintOf(q.ThreadID)
		l.index = append([]byte{stored.KeyThread}, fp[:]...)
	case q.ParentRunID != "":
		fp := stored.FingerprintOf(q.ParentRunID)
		l.index = append([]byte{stored.KeyParent}, fp[:]...)
	case openOnly(q):
		l.listed = true
		for _, o := range open.Matching(q, agents) {
			l.sids = append(l.sids, o.SID)
		}
	case q.Status != "":
		l.index = []byte{stored.KeyStatus, stored.NumberOf(stored.Statuses, q.Status)}
	}
}

// narrow uses the caller, the labels and the period of a query to skip runs.
func (l *lister) narrow(s *state.State, q *event.RunQuery) error {
	if q.Caller != "" && !l.listed {
		if err := l.listChildren(s, q.Caller); err != nil {
			return err
		}
	}
	if err := l.useLabelIndexes(q); err != nil {
		return err
	}
	return l.usePeriod(s, q)
}

// listChildren narrows the list to the runs in Badger whose threads were called from the thread of the run caller. If that run
// is deleted, its thread is not known, and the list stays as it is.
func (l *lister) listChildren(s *state.State, caller event.RunID) error {
	var thread event.ThreadID
	err := s.Lookup(func() error {
		r, err := s.FindRun(caller)
		if err == nil {
			thread = r.Thread
		}
		return err
	})
	// From here on the candidates are l.sids, even if it stays empty. Only for a deleted caller, the index is still used.
	l.listed = !errors.Is(err, event.ErrRunDeleted)
	if !l.listed || errors.Is(err, event.ErrRunNotFound) { // a caller that is not found has no children
		return nil
	}
	if err != nil {
		return err
	}
	// The id of a child's thread begins with that of the caller's thread and a slash. The scan also finds grandchildren.
	err = badgerdb.Scan(l.Txn, append([]byte{stored.KeyName}, thread+"/"...), func(key, _ []byte) error {
		child := event.ThreadID(key[1:]) // the first run of a child's thread has the thread's id
		if childrun.CallerThread(child) != thread {
			return nil
		}
		fp := stored.FingerprintOf(child)
		return badgerdb.Scan(l.Txn, append([]byte{stored.KeyThread}, fp[:]...), func(key, _ []byte) error {
			l.sids = append(l.sids, stored.StreamID(key[len(key)-16:]))
			return nil
		})
	})
	sortSIDs(l.sids)
	return err
}

// useLabelIndexes uses the indexes of the query's labels, which are its metadata and its agent, if they are completely built.
func (l *lister) useLabelIndexes(q *event.RunQuery) error {
	indexes := stored.RunIndexes(q.Metadata, q.Agent)
	if len(indexes) == 0 || l.listed {
		return nil
	}
	areBuilt, err := stored.HasLabels(l.Txn)
	if err != nil || !areBuilt {
		return err
	}
	if readsAllHeads := l.index[0] == stored.KeyHead; readsAllHeads {
		l.index, l.labels = indexes[0], indexes[1:]
	} else {
		l.labels = indexes
	}
	return nil
}

// order puts the changed runs and the listed stream ids into the order of the iteration.
func (l *lister) order() {
	for s := range l.changed {
		l.changedSIDs = append(l.changedSIDs, s)
	}
	sortSIDs(l.changedSIDs)
	if !l.ascending {
		slices.Reverse(l.changedSIDs)
		slices.Reverse(l.sids)
	}
}
