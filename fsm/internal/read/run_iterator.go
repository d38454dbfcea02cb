package read

import (
	"context"
	"errors"
	"iter"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// Iterators over the runs that match a query, for searches and statistics. They use a [lister], which goes through the candidates
// for a query in a snapshot of the state.

// ListedRun is a run that a lister has found. It can be opened while the lister is open.
type ListedRun struct {
	*stored.Run
	lister  *lister // nil if the head was read alone
	archive state.ArchiveAccess
}

// Read opens the run, and returns nil if it was deleted a moment ago. The caller closes it. A run that is completely
// in Badger is read through the lister's view. So a scan does not take the state's lock, and adds nothing to the caches.
func (r ListedRun) Read(s *state.State) (*state.RunRead, error) {
	if r.lister == nil {
		return readBySID(s, r.SID)
	}
	// lister.changed has the runs with changes that are not in Badger yet. Such a run is opened from the current state.
	if _, changed := r.lister.changed[r.SID]; !changed {
		return &state.RunRead{Run: r.Run, LogHead: r.LogHead, View: r.lister.Hold(), ArchiveAccess: r.archive}, nil
	}
	return UnlessDeleted(s, r.ID)
}

// RunSequence is a sequence of runs. It ends after an error.
type RunSequence = iter.Seq2[ListedRun, error]

// ListRuns returns the runs after a cursor that match q. If among is not nil, it returns only runs whose ids are keys of among.
// The map's values are not used.
func ListRuns(ctx context.Context, s *state.State, q event.RunQuery, after stored.StreamID, among map[event.RunID]event.Epoch) RunSequence {
	return func(yield func(ListedRun, error) bool) {
		l, err := newLister(s, &q, after, among)
		if err != nil {
			yield(ListedRun{}, err)
			return
		}
		defer l.Close()
		var archive state.ArchiveAccess
		if err = s.Locked(func() error { archive = s.ArchiveAccess(); return nil }); err == nil {
			err = l.each(ctx, func(r *stored.Run) bool {
				_, isAmong := among[r.ID]
				// The result true continues the iteration. So a run that does not match, or is not in among, is skipped without a
				// yield.
				return !matches(r, &q) || among != nil && !isAmong || yield(ListedRun{r, l, archive}, nil)
			})
		}
		if err != nil {
			yield(ListedRun{}, err)
		}
	}
}

// Labelled returns the stream ids after a cursor of all runs with these labels and this agent, the newest first. It reads no head,
// so it can also return other runs.
func Labelled(s *state.State, labels event.Labels, agent event.AgentName, after stored.StreamID) iter.Seq2[stored.StreamID, error] {
	return func(yield func(stored.StreamID, error) bool) {
		l, err := newLister(s, &event.RunQuery{Metadata: labels, Agent: agent}, after, nil)
		if err != nil {
			yield(stored.StreamID{}, err)
			return
		}
		defer l.Close()
		m := runMerge{lister: l, yield: func(r *stored.Run) bool { return yield(r.SID, nil) }}
		l.walk(func(sid stored.StreamID, _ *badger.Item) bool {
			m.stopped = !m.visitChanged(&sid) || !yield(sid, nil)
			return !m.stopped
		})
		if !m.stopped {
			m.visitChanged(nil)
		}
	}
}

// UnlessDeleted opens a run that has existed. It returns nil if the run was deleted.
func UnlessDeleted(s *state.State, id event.RunID) (*state.RunRead, error) {
	read, err := s.ReadRun(id)
	if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
		return nil, nil
	}
	return read, err
}

// readBySID opens a run that has existed, and adds nothing to the caches. It returns nil if the run was deleted.
func readBySID(s *state.State, sid stored.StreamID) (read *state.RunRead, err error) {
	err = s.Locked(func() error {
		switch r, inMemory := s.MemoryRun(sid); {
		// Only Badger has the head. It is read below, without the lock.
		case !inMemory:
			read = &state.RunRead{View: s.View(), ArchiveAccess: s.ArchiveAccess()}
		// The run has changes in memory, and is opened with a copy of its head. If r is nil instead, the run was deleted.
		case r != nil:
			read = s.OpenRun(new(*r))
		}
		return nil
	})
	// The run was deleted, or was opened from memory, or there was an error. Otherwise its head is still missing.
	if read == nil || read.Run != nil {
		return read, err
	}
	if read.Run, err = stored.LiveRun(read.Txn, sid); read.Run == nil || err != nil {
		read.Close()
		return nil, err
	}
	read.LogHead = read.Run.LogHead
	return read, nil
}

// ListedBySID returns the head of a run that has existed. Its Run is nil if the run was deleted.
func ListedBySID(s *state.State, sid stored.StreamID) (ListedRun, error) {
	read, err := readBySID(s, sid)
	if read == nil {
		return ListedRun{}, err
	}
	read.Close()
	return ListedRun{Run: read.Run}, nil
}

// ListedByID is [ListedBySID] for the id of a run.
func ListedByID(s *state.State, id event.RunID) (ListedRun, error) {
	var name stored.NameEntry
	err := s.Lookup(func() (err error) {
		name, err = s.FindName(id)
		return err
	})
	if errors.Is(err, event.ErrRunNotFound) || name.Deleted {
		return ListedRun{}, nil
	}
	if err != nil {
		return ListedRun{}, err
	}
	return ListedBySID(s, name.SID)
}

// EachRun calls f with the candidates for the query, in its order. Some of them may not match, so f must check each run.
func EachRun(ctx context.Context, s *state.State, q event.RunQuery, f func(*stored.Run) bool) error {
	l, err := newLister(s, &q, stored.StreamID{}, nil)
	if err != nil {
		return err
	}
	defer l.Close()
	return l.each(ctx, f)
}
