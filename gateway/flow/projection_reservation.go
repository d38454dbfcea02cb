package flow

import (
	"context"
	"sync"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
)

// reservation is what one call of [Folds.BuildResponse] holds while it builds a response. At first that is a slot, which is the right to
// use a small amount of memory. If the data turns out to be large, it trades the slot for bytes of the budget Folds.Responses.
type reservation struct {
	folds    *Folds
	deadline time.Time
	share    share // the bytes that it holds in Folds.Responses, whose lock protects this field

	mu       sync.Mutex    // reads of one response can run at the same time
	slot     chan struct{} // the semaphore in which it has a slot, or nil
	reserved int64         // the size of the data for which it has memory, without the factor copies
	ended    bool          // the response is built. A read that is still running must reserve nothing more
}

// takeSlot waits for a slot in one of the semaphores.
func (a *reservation) takeSlot(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		a.slot = slots
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (a *reservation) returnSlot() {
	if a.slot != nil {
		<-a.slot
		a.slot = nil
	}
}

// moveToArchiveSlot is called before a read waits for the archive. It moves a small fold to the slots for such folds.
func (a *reservation) moveToArchiveSlot(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.slot != a.folds.running {
		return nil
	}
	a.returnSlot()
	return a.takeSlot(ctx, a.folds.archived)
}

// reserve is called when the request is about to read need.Bytes in total. It waits until the budget has room for them, and
// then frees the request's slot. need.Remote says that the request can wait for the archive, and so can keep the bytes for long.
func (a *reservation) reserve(ctx context.Context, need memory.Need) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended || need.Bytes <= a.reserved {
		return nil
	}
	select {
	// Move to a slot for waiting requests, so that a small fold can use the slot that this request had.
	case a.folds.waiting <- struct{}{}:
		a.returnSlot()
		a.slot = a.folds.waiting
	default:
		// All slots for waiting are taken. The request may still wait if it has another slot or some bytes, because these
		// limit the number of such requests, too.
		if a.slot == nil && a.reserved == 0 {
			return response.ErrOverloaded
		}
	}
	// The data can be in memory several times at once, which the constant copies allows for.
	err := a.resize(ctx, share{copies * need.Bytes, need.Remote})
	if err == nil {
		a.returnSlot()
		a.reserved = need.Bytes
	}
	return err
}

// resize changes the reservation's share of the budget to want. It waits for the bytes until the deadline.
func (a *reservation) resize(ctx context.Context, want share) error {
	if a.folds.Responses.try(&a.share, want) {
		return nil
	}
	memory.NoteWait(ctx) // tells the reading code that it is about to wait: see memory.OnWait
	ctx, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	return a.folds.Responses.await(ctx, &a.share, want)
}

// endBuild gives back the slot when the response is built. The bytes stay reserved.
func (a *reservation) endBuild() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.returnSlot()
	a.ended = true
}

// freeBytes gives back the bytes. try always succeeds if a share shrinks.
func (a *reservation) freeBytes() { a.folds.Responses.try(&a.share, share{}) }
