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

// A list of threads can show a summary of each thread, such as its title. To compute it, a reader must go through all runs of
// the thread. Ended runs do not change, so the summary up to the first open run is cached. This cached part is the thread's "sum"
// ([stored.ThreadSum]), and the next reader continues from it.

// threadSums is the cache of these sums. New sums wait in memory until the indexer stores them together. It can be used from any
// goroutine.
type threadSums struct {
	state *state.State

	mu      sync.Mutex
	waiting map[event.ThreadID]stored.ThreadSum
}

// maxWaitingSums limits the sums in memory. If one is dropped, a later reader computes it again.
const maxWaitingSums = 2 * index.MaxRows

// get returns the sum of a thread. If none is known, or the known one is outdated, the result covers no runs.
func (t *threadSums) get(id event.ThreadID, head *stored.ThreadHead) (stored.ThreadSum, error) {
	t.mu.Lock()
	sum, waits := t.waiting[id]
	t.mu.Unlock()
	var err error
	if !waits {
		err = t.state.ViewStored(func(v *stored.View) error { sum = stored.GetThreadSum(v.Txn, id, index.Version); return nil })
	}
	// A run of the thread was deleted since the sum was computed, so begin with an empty sum. Losses is a number that changes
	// with each such deletion.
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

// store writes the waiting sums. It gives each batch as a task to the flusher, the goroutine that writes the state to disk.
func (t *threadSums) store(ctx context.Context, flusher state.Tasks) error {
	for range maxWaitingSums / sumsAtOnce {
		sums := t.nextBatch()
		if len(sums) == 0 {
			return nil
		}
		var st *stored.Store
		if err := t.state.Locked(func() error { st = t.state.Store; return nil }); err != nil {
			return err
		}
		if err := flusher.Await(ctx, st, func() error { return t.write(st, maps.Clone(sums)) }); err != nil {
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

// nextBatch returns at most sumsAtOnce of the waiting sums.
func (t *threadSums) nextBatch() map[event.ThreadID]stored.ThreadSum {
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
	defer t.state.RenewView() // readers see the new sums only in a new view of Badger
	return st.PutThreadSums(sums, index.Version)
}

func threadHead(s *state.State, id event.ThreadID) (head stored.ThreadHead, err error) {
	err = s.Lookup(func() (err error) { head, err = s.FindThread(id); return err })
	return head, err
}
