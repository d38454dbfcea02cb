package read

import (
	"bytes"
	"context"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// The filters of the list of threads. thread_list.go has the list itself.

// maxCandidates is how many threads or runs a filter takes from an index. If the index has more, it is faster to fill the
// page by reading the threads in their order.
const maxCandidates = 5000

// FilterThreads is [ThreadReader.Threads] for the threads that a filter selects.
func (rd *ThreadReader) FilterThreads(ctx context.Context, f event.ThreadFilter, limit int, cursor string) (page []event.ThreadSummary, next string, err error) {
	if limit <= 0 {
		limit = event.DefaultRunLimit
	}
	var after *stored.ActiveAt
	if cursor != "" {
		at, err := stored.ParseActiveAt(cursor)
		if err != nil {
			return nil, "", err
		}
		after = &at
	}
	// Threads are listed by their last activity, the latest first, and then by the hash of their id. So Until works as a cursor.
	// With the highest hash, it comes after all threads of that time.
	if f.Until != nil && (after == nil || after.Time >= *f.Until) {
		after = &stored.ActiveAt{Time: *f.Until, Thread: stored.Fingerprint(bytes.Repeat([]byte{0xff}, 16))}
	}
	page, next, err = filterThreads(ctx, rd.state, &f, min(limit, event.MaxRunLimit), after)
	return page, next, rd.state.StopIfDamaged(err)
}

func filterThreads(ctx context.Context, s *state.State, f *event.ThreadFilter, limit int, after *stored.ActiveAt) (page []event.ThreadSummary, next string, err error) {
	candidates, err := candidateThreads(ctx, s, f)
	if err != nil {
		return nil, "", err
	}
	// The lister knows only some of the filters, and completeThread checks the rest. So growing batches are read until the page
	// is full. If there are candidates, the lister looks up only these by their ids. roots lets it leave out threads of children.
	for batch := limit; ; batch = min(4*batch, event.MaxRunLimit) {
		l := threadLister{prefix: f.Prefix, limit: batch, after: after, among: candidates, roots: f.NoChildren, byID: candidates != nil}
		threads, more, err := l.read(ctx, s)
		if err != nil {
			return nil, "", err
		}
		for _, t := range threads {
			if f.Since != nil && t.LastActivity < *f.Since {
				return page, "", nil
			}
			wanted, err := completeThread(s, f, &t)
			if wanted && err == nil {
				err = memory.Keep(ctx, len(t.Metadata)) // counts against the memory budget of the request
			}
			switch {
			case err != nil:
				return nil, "", err
			// One more thread matches than fits. The next page begins after the last thread that was checked before it.
			case wanted && len(page) == limit:
				return page, after.String(), nil
			case wanted:
				page = append(page, t)
			}
			after = &stored.ActiveAt{Time: t.LastActivity, Thread: stored.FingerprintOf(t.ThreadID)}
		}
		if more == "" || len(page) == limit {
			return page, more, nil
		}
	}
}

// completeThread adds the metadata and the agent to a listed thread, and reports whether the filter selects the thread.
func completeThread(s *state.State, f *event.ThreadFilter, t *event.ThreadSummary) (wanted bool, err error) {
	var head stored.ThreadHead
	if err := s.Lookup(func() (err error) { head, err = s.FindThread(t.ThreadID); return err }); err != nil {
		return false, err
	}
	if head.Metadata != "" {
		t.Metadata = []byte(head.Metadata)
	}
	if !f.Metadata.Match(t.Metadata) {
		return false, nil
	}
	// The agent of a thread is that of its newest run. Go back over the positions of deleted runs to find that run. head.Next is
	// the position after the last one, and head.Live counts the runs that exist.
	for n := head.Next; n > 0 && head.Live > 0 && err == nil; n-- {
		var newest *state.RunRead
		if newest, _, err = s.ReadPosition(t.ThreadID, n-1); newest != nil {
			defer newest.Close()
			t.Agent = newest.Run.Agent()
			if f.NoChildren {
				if isChild, err := inChildThread(s, newest.Run); isChild || err != nil {
					return false, err
				}
			}
			// OnlyFailedChildren leaves out the threads of children that have not failed.
			return (f.Agent == "" || t.Agent == f.Agent) && !(f.OnlyFailedChildren && isUnfailedChild(newest.Run)), err
		}
	}
	return false, err
}

// inChildThread reports whether the thread of a run was created for a child, by the call of another run. The form of the
// thread's id does not prove that, because a program can choose such an id. A run without a caller does not disprove it, because
// a user can add runs to the thread of a child.
func inChildThread(s *state.State, r *stored.Run) (isChild bool, err error) {
	if r.Caller() != "" || !childrun.IsCallThread(r.Thread) {
		return r.Caller() != "", nil
	}
	err = s.Lookup(func() error {
		child, _, err := state.FindCall(s, r.Thread)
		isChild = child != nil
		return err
	})
	return isChild, err
}

// candidateThreads returns a small set that has all threads which the filter selects, or nil if it knows none.
func candidateThreads(ctx context.Context, s *state.State, f *event.ThreadFilter) (among map[event.ThreadID]bool, err error) {
	if !f.Metadata.IsZero() {
		if among, err = LabelledThreads(s, f.Metadata); among != nil || err != nil {
			return among, err
		}
	}
	if f.Agent == "" {
		return nil, nil
	}
	among, seen := make(map[event.ThreadID]bool), 0
	for r, err := range ListRuns(ctx, s, event.RunQuery{Agent: f.Agent}, stored.StreamID{}, nil) {
		if seen++; err != nil || seen > maxCandidates {
			return nil, err
		}
		among[r.Thread] = true
	}
	return among, nil
}

// LabelledThreads returns a small set that has all threads whose metadata has these labels, or nil if it knows none.
func LabelledThreads(s *state.State, labels event.Labels) (among map[event.ThreadID]bool, err error) {
	among = make(map[event.ThreadID]bool)
	var view *stored.View
	// The index of labels in Badger does not have the changes since the last flush. So each thread whose metadata has changed
	// since then is a candidate, too.
	err = s.Lookup(func() error {
		for _, o := range s.Overlays() {
			for id, t := range o.Threads {
				if t.Metadata != t.WasMetadata {
					among[id] = true
				}
			}
		}
		view = s.View()
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	// The index is still being built.
	if whole, err := stored.HasLabels(view.Txn); !whole {
		return nil, err
	}
	// The index has a list of threads for each label. Visit the threads that are in all lists, from the lowest hash upwards.
	stored.Intersect(view.Txn, stored.ThreadIndexes(labels), [16]byte{}, false, func(_ [16]byte, item *badger.Item) bool {
		var id []byte
		id, err = badgerdb.Get(view.Txn, item.KeyCopy(nil))
		among[event.ThreadID(id)] = true
		return err == nil && len(among) <= maxCandidates
	})
	if err != nil || len(among) > maxCandidates {
		return nil, err
	}
	return among, nil
}
