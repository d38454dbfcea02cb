package read

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The list of threads, by their latest activity. Badger has an index in that order. But it is outdated for the threads with open
// runs, and for those that have changed since the last flush. Their positions are in memory, so a page merges both:
//
//	Badger:  a (10:05)  b (10:03)  c (10:01)
//	memory:  c (10:07)
//	page:    c, a, b

// Threads lists the threads that have runs and whose ids begin with prefix. The thread with the latest activity comes
// first. For a thread with an open run, this is the latest event of that run. For other threads, it is the latest
// creation or end of a run. next is the cursor of the next page. It is empty on the last page. If a cursor does not
// come from a list, the error is [reads.ErrBadCursor]. A page shows one moment. If a thread was active between two
// pages, it can be missing or listed twice.
func (rd *ThreadReader) Threads(ctx context.Context, prefix string, limit int, cursor string) (page []event.ThreadSummary, next string, err error) {
	return rd.FilterThreads(ctx, event.ThreadFilter{Prefix: prefix}, limit, cursor)
}

// threadLister collects one page of threads. The position of a thread in the list is a [stored.ActiveAt].
type threadLister struct {
	prefix string
	limit  int
	after  *stored.ActiveAt        // nil: from the first thread
	among  map[event.ThreadID]bool // only these threads; nil: all
	roots  bool                    // the threads of child runs may be left out. This only saves work: the page can still have some

	byID      bool             // look the threads up by their ids, instead of reading the index: see thread_list_badger.go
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

var (
	// errFlushed says that a flush ended during the read.
	errFlushed = errors.New("fsm: a flush came by")
	// errManySkipped says that the threads must be looked up by their ids.
	errManySkipped = errors.New("fsm: many threads lack the prefix")
)

// read fills the page, and returns it with the cursor of the next one.
func (l *threadLister) read(ctx context.Context, s *state.State) (page []event.ThreadSummary, next string, err error) {
	most := l.limit + 1 // one more than the page shows whether another page follows
	for {
		enough, err := l.gather(ctx, s, most)
		switch {
		case errors.Is(err, errFlushed): // just try again
		case errors.Is(err, errManySkipped):
			l.byID = true
		case err != nil:
			return nil, "", err
		case !enough: // too many of the threads from Badger had outdated positions
			most *= 4
		default:
			return l.page, l.next, nil
		}
	}
}

// gather collects the page. It reads up to most threads from Badger, without the state's lock, and reports whether
// they were enough. If no flush ends before it reads from memory, both parts are from the same moment.
func (l *threadLister) gather(ctx context.Context, s *state.State, most int) (enough bool, err error) {
	var view *stored.View // Badger's content as of the last flush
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
			if !hasPositionInMemory(s, t.id) {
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

// wants reports whether a thread comes after the cursor, and has a wanted id.
func (l *threadLister) wants(at stored.ActiveAt, id event.ThreadID) bool {
	return (l.after == nil || at.Compare(*l.after) > 0) && l.matchesID(id)
}

// matchesID reports whether the list wants a thread with that id.
func (l *threadLister) matchesID(id event.ThreadID) bool {
	return strings.HasPrefix(string(id), l.prefix) && (l.among == nil || l.among[id])
}

// inOrder sorts threads for the list. It also removes duplicates, because openByIDs can add a thread twice.
func inOrder(threads []listedThread) []listedThread {
	slices.SortFunc(threads, func(a, b listedThread) int { return a.at.Compare(b.at) })
	return slices.CompactFunc(threads, func(a, b listedThread) bool { return a.at == b.at })
}
