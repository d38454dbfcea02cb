package read

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The list of threads, by their latest activity. The position of a thread in the list is a [stored.ActiveAt]: that time, and the
// hash of its id. A page merges two sources. Badger has an index of all threads by activity. Memory has the newer positions of
// the threads with open runs, and of those that have changed since the last flush (in the overlays).
//
// A root thread is one that is not the thread of a child run.

// Threads lists the threads that have runs and whose ids begin with prefix. The thread with the latest activity comes
// first. For a thread with an open run, this is the latest event of that run. For other threads, it is the latest
// creation or end of a run. next is the cursor of the next page. It is empty on the last page. If a cursor does not
// come from a list, the error is [event.ErrBadCursor]. A page shows one moment. If a thread was active between two
// pages, it can be missing or listed twice.
func (rd *ThreadReader) Threads(ctx context.Context, prefix string, limit int, cursor string) (page []event.ThreadSummary, next string, err error) {
	return rd.FilterThreads(ctx, event.ThreadFilter{Prefix: prefix}, limit, cursor)
}

// read fills the page, and returns it with the cursor of the next one. It repeats [threadLister.gather] until that succeeds.
func (l *threadLister) read(ctx context.Context, s *state.State) (page []event.ThreadSummary, next string, err error) {
	// most is how many threads to read from Badger. One more than the page shows whether another page follows.
	for most := l.limit + 1; ; {
		enough, err := l.gather(ctx, s, most)
		switch {
		// A flush has ended during the read, so try again.
		case errors.Is(err, errFlushed):
		// Too many threads in the index lack the prefix, so try again with a lookup by ids.
		case errors.Is(err, errManySkipped):
			l.byID = true
		case err != nil:
			return nil, "", err
		// Too many of the threads from Badger had outdated positions, so try again with more of them.
		case !enough:
			most *= 4
		default:
			return l.page, l.next, nil
		}
	}
}

// threadLister collects one page of threads. Badger's index is sorted by the latest creation or end of a run. The index
// is outdated for threads with open runs and for threads that have changed since the last flush. Their positions are known
// in memory.
type threadLister struct {
	prefix string
	limit  int
	after  *stored.ActiveAt        // nil: from the first thread
	among  map[event.ThreadID]bool // only these threads; nil: all
	roots  bool                    // only root threads are wanted. This only saves work: the page can still have others

	// A list with a prefix first reads all threads in order of activity, because the wanted ones are often among the newest.
	// When it has skipped too many, it looks up all threads with the prefix by their ids, and sorts them. So the cost does not
	// depend on how many other threads there are: see maxNamedThreads for the exception.
	byID      bool             // look the threads up by their ids
	hasAllIDs bool             // ids is complete
	ids       []event.ThreadID // the possible ids of the threads in Badger with the prefix

	page []event.ThreadSummary
	next string
}

// listedThread is a thread that can be on the page.
type listedThread struct {
	at   stored.ActiveAt
	id   event.ThreadID
	runs uint64 // 0: not known yet
	open []event.RunID
}

func (l *threadLister) wants(at stored.ActiveAt, id event.ThreadID) bool {
	return (l.after == nil || at.Compare(*l.after) > 0) && l.matchesID(id)
}

// matchesID reports whether the list wants a thread with that id.
func (l *threadLister) matchesID(id event.ThreadID) bool {
	return strings.HasPrefix(string(id), l.prefix) && (l.among == nil || l.among[id])
}

// maxSkippedThreads is how many threads without the prefix a list skips.
const maxSkippedThreads = 1000

// maxNamedThreads is how many threads a list looks up by their ids. If more ids have the prefix, the list reads the threads in
// order of activity, because that fills a page faster than reading all of these threads.
const maxNamedThreads = 20_000

var (
	// errFlushed says that a flush ended during the read.
	errFlushed = errors.New("fsm: a flush came by")
	// errManySkipped says that the threads must be looked up by their ids.
	errManySkipped = errors.New("fsm: many threads lack the prefix")
)

// gather collects the page. It reads up to most threads from Badger, without the state's lock, and reports whether
// they were enough. If no flush ends before it reads from memory, both parts are from the same moment.
func (l *threadLister) gather(ctx context.Context, s *state.State, most int) (enough bool, err error) {
	// The view is Badger's content as of the last flush, and s.Latest is the newest view. s.Lookup calls its function under the
	// state's lock.
	var view *stored.View
	if err := s.Lookup(func() error { view = s.View(); return nil }); err != nil {
		return false, err
	}
	defer view.Close()
	fromBadger, err := l.storedThreads(ctx, s, view, most)
	if err != nil {
		return false, err
	}
	var threads []listedThread
	err = s.Lookup(func() error {
		if s.Latest != view {
			return errFlushed
		}
		if threads, err = l.threadsInMemory(s); err != nil {
			return err
		}
		for _, t := range fromBadger {
			if !threadMoved(s, t.id) {
				threads = append(threads, t)
			}
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	threads = inOrder(threads)
	// Badger can have more threads after the last one that was read. So the merged list is complete only up to that thread.
	// It must have one thread more than the page, to know that another page follows.
	if len(fromBadger) == most {
		last := fromBadger[most-1].at
		threads = slices.DeleteFunc(threads, func(t listedThread) bool { return t.at.Compare(last) > 0 })
		if len(threads) <= l.limit {
			return false, nil
		}
	}
	return true, l.summarize(view.Txn, threads)
}

// inOrder sorts threads for the list. It also removes duplicates, because openByIDs can add a thread twice.
func inOrder(threads []listedThread) []listedThread {
	slices.SortFunc(threads, func(a, b listedThread) int { return a.at.Compare(b.at) })
	return slices.CompactFunc(threads, func(a, b listedThread) bool { return a.at == b.at })
}

// storedThreads returns the next threads in Badger, up to most.
func (l *threadLister) storedThreads(ctx context.Context, s *state.State, view *stored.View, most int) (threads []listedThread, err error) {
	// Badger has separate indexes of the root threads, which are not those of children. They are used once they are complete.
	onlyRoots := false
	if l.roots {
		if onlyRoots, err = view.Store.HasRootThreads(view.Txn); err != nil {
			return nil, err
		}
	}
	skips := maxSkippedThreads
	if l.byID {
		if err := l.findIDs(view, onlyRoots); err != nil {
			return nil, err
		}
		if l.hasAllIDs {
			threads, err = l.lookUp(ctx, s, view)
			return threads[:min(len(threads), most)], err
		}
		// Too many ids have the prefix for a lookup. So the index is read after all, however many threads it must skip.
		skips = math.MaxInt
	}
	index, keyOf := byte(stored.KeyActivity), stored.ActivityKey
	if onlyRoots {
		index, keyOf = stored.KeyRootActivity, stored.RootActivityKey
	}
	var from []byte
	if l.after != nil {
		from = keyOf(l.after.Time, l.after.Thread)
	}
	err = badgerdb.ScanFrom(view.Txn, []byte{index}, from, func(key, id []byte) (bool, error) {
		// The key has one byte for the index, then the time, then the thread's hash. The time is inverted, so that the latest
		// activity sorts first.
		at := stored.ActiveAt{Time: event.Time(^binary.BigEndian.Uint64(key[1:])), Thread: stored.Fingerprint(key[9:])}
		if l.wants(at, event.ThreadID(id)) {
			threads = append(threads, listedThread{at: at, id: event.ThreadID(id)})
		} else if !l.matchesID(event.ThreadID(id)) {
			skips--
		}
		if skips < 0 {
			return false, errManySkipped
		}
		return len(threads) < most, ctx.Err()
	})
	return threads, err
}

// findIDs sets the ids to look up.
func (l *threadLister) findIDs(view *stored.View, onlyRoots bool) (err error) {
	switch {
	case l.among != nil:
		l.ids, l.hasAllIDs = slices.Collect(maps.Keys(l.among)), true
	case onlyRoots:
		l.ids, l.hasAllIDs = stored.RootThreadIDs(view.Txn, l.prefix, maxNamedThreads)
	default:
		l.ids, l.hasAllIDs, err = view.Store.ThreadIDs(view.Txn, l.prefix, maxNamedThreads)
	}
	return err
}

// lookUp returns all threads in Badger that the list wants, in its order.
func (l *threadLister) lookUp(ctx context.Context, s *state.State, view *stored.View) (threads []listedThread, err error) {
	heads := make(map[event.ThreadID]stored.ThreadHead, len(l.ids))
	// If the heads fill at most a quarter of the cache, they are taken from it and added to it, so that the next page finds them
	// in memory.
	useCache := len(l.ids) <= state.CachedThreads/4
	if useCache {
		err = s.Lookup(func() error {
			for _, id := range l.ids {
				if head, ok := s.Cache.Threads.Get(stored.FingerprintOf(id)); ok {
					heads[id] = head
				}
			}
			return nil
		})
	}
	fromDisk := make(map[event.ThreadID]stored.ThreadHead)
	for _, id := range l.ids {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		fp := stored.FingerprintOf(id)
		head, found := heads[id]
		if !found {
			if head, found, err = stored.FindThread(view.Txn, fp); found {
				fromDisk[id] = head
			}
		}
		// Live counts the thread's runs. A thread whose runs are all deleted is not listed.
		if at := (stored.ActiveAt{Time: head.Activity, Thread: fp}); found && head.Live > 0 && l.wants(at, id) {
			threads = append(threads, listedThread{at: at, id: id, runs: head.Live})
		}
	}
	if err == nil && useCache {
		err = s.Lookup(func() error {
			for id, head := range fromDisk {
				if s.Latest == view { // otherwise it can be older than what a flush has put into the cache
					s.Cache.Threads.Add(stored.FingerprintOf(id), head)
				}
			}
			return nil
		})
	}
	return inOrder(threads), err
}

// threadsInMemory returns the first threads whose positions are known in memory. The caller must hold the state's lock.
func (l *threadLister) threadsInMemory(s *state.State) (threads []listedThread, err error) {
	// First the threads with open runs: by their ids if these are fewer, and otherwise in order of activity.
	if l.hasAllIDs && len(l.ids) < len(s.OpenRuns.ByThread) {
		threads = l.openByIDs(s)
	} else if threads, err = l.open(s); err != nil {
		return nil, err
	}
	// Then the threads without open runs that have changed since the last flush. The newest overlay comes first, and only its
	// version of a thread counts.
	changed := make(map[event.ThreadID]bool)
	for _, o := range s.Overlays() {
		var children map[event.ThreadID]bool
		if l.roots {
			children = stored.ChildThreads(o)
		}
		for id, t := range o.Threads {
			if !l.matchesID(id) {
				continue
			}
			if !changed[id] && !children[id] && t.Live > 0 && s.OpenRuns.ByThread[id] == nil {
				if at := (stored.ActiveAt{Time: t.Activity, Thread: stored.FingerprintOf(id)}); l.wants(at, id) {
					threads = append(threads, listedThread{at: at, id: id, runs: t.Live})
				}
			}
			changed[id] = true
		}
	}
	return threads, nil
}

// open returns the wanted threads that have open runs, the most recently active first. It stops when it has more than a page.
func (l *threadLister) open(s *state.State) (threads []listedThread, err error) {
	skipped, first := 0, s.OpenRuns.Recent.Front()
	if l.roots {
		first = s.OpenRuns.RecentRoots.Front()
	}
	for e := first; e != nil; e = e.Next() {
		t := e.Value.(*stored.OpenThread)
		// The page is full. Threads with the same time are in no order here, so the loop ends only at an earlier time.
		if n := len(threads); n > l.limit && t.At.Time < threads[n-1].at.Time {
			break
		}
		if l.wants(t.At, t.ID) {
			threads = append(threads, openThread(s, t))
		} else if !l.matchesID(t.ID) {
			skipped++
		}
		if skipped > maxSkippedThreads && !l.byID {
			return nil, errManySkipped
		}
	}
	return threads, nil
}

// openByIDs returns the threads with open runs: those in Badger by their ids, and those that have changed since.
func (l *threadLister) openByIDs(s *state.State) (threads []listedThread) {
	add := func(id event.ThreadID) {
		if t := s.OpenRuns.ByThread[id]; t != nil && !(l.roots && t.IsChild()) && l.wants(t.At, id) {
			threads = append(threads, openThread(s, t))
		}
	}
	for _, id := range l.ids {
		add(id)
	}
	for _, o := range s.Overlays() {
		for id := range o.Threads {
			add(id)
		}
	}
	return threads
}

func openThread(s *state.State, t *stored.OpenThread) listedThread {
	listed := listedThread{at: t.At, id: t.ID}
	if head, inMemory := s.MemoryThread(t.ID); inMemory {
		listed.runs = head.Live
	}
	for _, r := range t.Runs {
		listed.open = append(listed.open, r.ID)
	}
	return listed
}

// threadMoved reports whether a thread's position differs from that in Badger. The caller must hold the lock.
func threadMoved(s *state.State, id event.ThreadID) bool {
	if s.OpenRuns.ByThread[id] != nil {
		return true
	}
	for _, o := range s.Overlays() {
		if o.Threads[id] != nil {
			return true
		}
	}
	return false
}

// summarize puts the first threads on the page.
func (l *threadLister) summarize(txn *badger.Txn, threads []listedThread) error {
	if len(threads) > l.limit {
		threads = threads[:l.limit]
		l.next = threads[l.limit-1].at.String()
	}
	for _, t := range threads {
		if t.runs == 0 {
			head, err := stored.GetThread(txn, t.at.Thread)
			if err != nil {
				return err
			}
			t.runs = head.Live
		}
		l.page = append(l.page, event.ThreadSummary{ThreadID: t.id, Runs: t.runs, LastActivity: t.at.Time, ActiveRuns: append([]event.RunID{}, t.open...)})
	}
	return nil
}
