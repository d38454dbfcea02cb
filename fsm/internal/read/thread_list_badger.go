package read

import (
	"context"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How the list of threads finds those with a prefix, such as "acme:", in Badger. It first reads the index by activity, because the
// wanted threads are often among the newest. When it has skipped too many others, it looks up all threads with the prefix by their
// ids, and sorts them. So the cost does not depend on how many other threads there are.
//
// errManySkipped causes that switch: the lister then sets l.byID, and reads again.

// maxSkippedThreads is how many threads without the prefix a list skips.
const maxSkippedThreads = 1000

// maxNamedThreads is how many threads a list looks up by their ids. If more ids have the prefix, the list reads the threads in
// order of activity, because that fills a page faster than reading all of these threads.
const maxNamedThreads = 20_000

// storedThreads returns the next threads in Badger, up to most.
func (l *threadLister) storedThreads(ctx context.Context, s *state.State, view *stored.View, most int) (threads []listedThread, err error) {
	// Badger has separate indexes of the root threads, which are not those of children. They are used once they are complete.
	onlyRoots := false
	if l.roots {
		if onlyRoots, err = view.Store.HasRootThreads(view.Txn); err != nil {
			return nil, err
		}
	}
	if !l.byID {
		return l.scanIndex(ctx, view, onlyRoots, most, maxSkippedThreads)
	}
	if err := l.findIDs(view, onlyRoots); err != nil {
		return nil, err
	}
	if !l.hasAllIDs {
		return l.scanIndex(ctx, view, onlyRoots, most, math.MaxInt)
	}
	threads, err = l.lookUp(ctx, s, view)
	return threads[:min(len(threads), most)], err
}

// scanIndex reads up to most wanted threads in order of activity. It gives up if it must skip more than skips others.
func (l *threadLister) scanIndex(ctx context.Context, view *stored.View, onlyRoots bool, most, skips int) (threads []listedThread, err error) {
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

// findIDs sets the ids to look up: those that the filter names (l.among), or else those with the prefix. l.hasAllIDs is false if
// the prefix has too many.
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
	// The cache speeds up the next page. But one list may fill only a quarter of it.
	useCache := len(l.ids) <= state.CachedThreads/4
	cached := make(map[event.ThreadID]stored.ThreadHead, len(l.ids))
	if useCache {
		if err := readCachedHeads(s, l.ids, cached); err != nil {
			return nil, err
		}
	}
	fromDisk := make(map[event.ThreadID]stored.ThreadHead)
	for _, id := range l.ids {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		fp := stored.FingerprintOf(id)
		head, found := cached[id]
		if !found {
			if head, found, err = stored.FindThread(view.Txn, fp); err != nil {
				return nil, err
			}
			if found {
				fromDisk[id] = head
			}
		}
		hasRuns := found && head.Live > 0
		if at := (stored.ActiveAt{Time: head.Activity, Thread: fp}); hasRuns && l.wants(at, id) {
			threads = append(threads, listedThread{at: at, id: id, runs: head.Live})
		}
	}
	if useCache {
		err = cacheHeads(s, view, fromDisk)
	}
	return inOrder(threads), err
}

func readCachedHeads(s *state.State, ids []event.ThreadID, into map[event.ThreadID]stored.ThreadHead) error {
	return s.Lookup(func() error {
		for _, id := range ids {
			if head, ok := s.Cache.Threads.Get(stored.FingerprintOf(id)); ok {
				into[id] = head
			}
		}
		return nil
	})
}

// cacheHeads caches heads that were read from a view, unless a flush has ended since. That flush can have cached newer ones.
func cacheHeads(s *state.State, view *stored.View, heads map[event.ThreadID]stored.ThreadHead) error {
	return s.Lookup(func() error {
		if s.Latest == view {
			for id, head := range heads {
				s.Cache.Threads.Add(stored.FingerprintOf(id), head)
			}
		}
		return nil
	})
}
