package search

import (
	"context"
	"maps"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// threadSums has for each thread its sum, which is the summary of its first runs that have all ended. The summary of the whole
// thread continues from there. New sums wait in memory until the indexer stores them together. It can be called from any
// goroutine.
type threadSums struct {
	state *state.State

	mu      sync.Mutex
	waiting map[event.ThreadID]stored.ThreadSum
}

// maxWaitingSums limits the sums in memory. If one is dropped, a later reader computes it again.
const maxWaitingSums = 2 * index.MaxRows

// get returns the sum of a thread. It has no runs if none is known that fits the thread's head.
func (t *threadSums) get(id event.ThreadID, head *stored.ThreadHead) (stored.ThreadSum, error) {
	t.mu.Lock()
	sum, waits := t.waiting[id]
	t.mu.Unlock()
	var err error
	if !waits {
		err = t.state.ViewStored(func(v *stored.View) error { sum = stored.GetThreadSum(v.Txn, id, index.Version); return nil })
	}
	// A run of the thread was deleted since the sum was computed. Begin with an empty sum for the current count of deletions.
	if !sum.Fits(head) {
		sum = stored.ThreadSum{Deleted: head.Losses()}
	}
	return sum, err
}

func (t *threadSums) put(id event.ThreadID, sum stored.ThreadSum) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting == nil {
		t.waiting = make(map[event.ThreadID]stored.ThreadSum)
	}
	if _, waits := t.waiting[id]; waits || len(t.waiting) < maxWaitingSums {
		t.waiting[id] = sum
	}
}

// sumsAtOnce is how many sums one task of the flusher writes.
const sumsAtOnce = 256

// store writes the waiting sums.
func (t *threadSums) store(ctx context.Context, todo state.Tasks) error {
	for range maxWaitingSums / sumsAtOnce {
		sums := t.some()
		if len(sums) == 0 {
			return nil
		}
		var st *stored.Store
		if err := t.state.Locked(func() error { st = t.state.Store; return nil }); err != nil {
			return err
		}
		if err := todo.Await(ctx, st, func() error { return t.write(st, maps.Clone(sums)) }); err != nil {
			return err
		}
		// A sum that a reader has changed during the write stays, to be written later.
		t.mu.Lock()
		maps.DeleteFunc(t.waiting, func(id event.ThreadID, now stored.ThreadSum) bool {
			written, ok := sums[id]
			return ok && written.Last == now.Last && written.Deleted == now.Deleted
		})
		t.mu.Unlock()
	}
	return nil
}

// some returns at most sumsAtOnce of the waiting sums.
func (t *threadSums) some() map[event.ThreadID]stored.ThreadSum {
	t.mu.Lock()
	defer t.mu.Unlock()
	sums := make(map[event.ThreadID]stored.ThreadSum)
	for id, sum := range t.waiting {
		if sums[id] = sum; len(sums) == sumsAtOnce {
			break
		}
	}
	return sums
}

// write runs in the flusher. It leaves out the sum of a thread of which a run was deleted meanwhile. The cleanup after that
// deletion may be over already, and then a title from the deleted run would stay on disk.
func (t *threadSums) write(st *stored.Store, sums map[event.ThreadID]stored.ThreadSum) error {
	for id, sum := range sums {
		head, err := threadHead(t.state, id)
		if err != nil {
			return err
		}
		if !sum.Fits(&head) {
			delete(sums, id)
		}
	}
	defer t.state.RenewView()
	return st.PutThreadSums(sums, index.Version)
}

func threadHead(s *state.State, id event.ThreadID) (head stored.ThreadHead, err error) {
	err = s.Lookup(func() (err error) { head, err = s.FindThread(id); return err })
	return head, err
}
