package flow

import (
	"context"
	"math"
	"runtime/debug"
	"sync"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/internal/remotewait"
)

// Folds limits the memory of responses that are computed from events, such as transcripts. A fold is such a computation.
//
// A request does not know the size of its data at first. So it passes through these stages:
//
//  1. It takes a slot in running. A slot is the right to use a small amount of memory.
//  2. If it must read the archive, it moves to a slot in archived: see reservation.moveToArchiveSlot.
//  3. If the data turns out to be large, the reading code calls [memory.Reserve]. The request waits in a slot of waiting
//     until the budget Answers has the bytes, and then gives up its slot: see reservation.reserve.
//  4. When the response is built, only its own size stays reserved, until it is written.
//
// Each kind of slot is a buffered channel that is used as a semaphore.
type Folds struct {
	running  chan struct{} // the slots of small folds that need only this node
	archived chan struct{} // the slots of small folds that read the archive
	waiting  chan struct{} // the slots of large folds that wait for memory
	Answers  *AnswerBudget // the bytes that all responses share
	wait     time.Duration // after this time, a request no longer waits for a slot or for memory
}

const (
	// The slots are separate, so that a slow bucket and large runs do not delay other folds.
	maxFolds         = 16
	maxArchivedFolds = 32
	maxWaitingFolds  = 128
	// copies is how often the data of a response can be in memory at once: in a stored state of the fold (a checkpoint), in the
	// fold itself, in a conversion to another format, and in the response.
	copies             = 4
	smallResponseBytes = copies * memory.SmallBytes
)

// responseBudgetBytes returns the budget for a soft memory limit of the runtime.
func responseBudgetBytes(limit int64) int64 {
	if limit == math.MaxInt64 { // there is none
		return 256 << 20
	}
	return max(limit/8, 32<<20)
}

// NewFolds returns the limits. A request waits at most for the given time. The budget follows from the runtime's memory limit,
// which SetMemoryLimit(-1) only reads.
func NewFolds(wait time.Duration) *Folds {
	return &Folds{
		running: make(chan struct{}, maxFolds), archived: make(chan struct{}, maxArchivedFolds), waiting: make(chan struct{}, maxWaitingFolds),
		Answers: NewAnswerBudget(responseBudgetBytes(debug.SetMemoryLimit(-1))), wait: wait,
	}
}

// Answer builds a response from folds, within the limits. build must read with the context that it gets. Afterwards, only
// the size of the bytes that build has returned stays reserved. Call free when the response is written.
func (f *Folds) Answer(ctx context.Context, build func(context.Context) ([]byte, error)) (free func(), err error) {
	a := &reservation{folds: f, deadline: time.Now().Add(f.wait)}
	wait, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	if err := a.enter(wait, f.running); err != nil {
		return nil, err
	}
	defer func() {
		a.end()
		if free == nil { // also after a panic
			a.free()
		}
	}()
	// The reading code finds two hooks in its context. It calls moveToArchiveSlot before it waits for the archive, and reserve
	// for large data.
	b, err := build(memory.WithBudget(remotewait.With(ctx, a.moveToArchiveSlot), a.reserve))
	if err == nil {
		err = a.resize(ctx, share{bytes: int64(cap(b))})
	}
	if err != nil {
		return nil, err
	}
	return a.free, nil
}

// reservation is the slot or the memory that one call of [Folds.Answer] holds.
type reservation struct {
	folds    *Folds
	deadline time.Time
	share    share // the bytes that it holds in Folds.Answers, whose lock protects this field

	mu       sync.Mutex    // reads of one response can run at the same time
	slot     chan struct{} // the semaphore in which it has a slot, or nil
	reserved int64         // the size of the data for which it has memory, without the factor copies
	ended    bool          // the response is built. A read that is still running must reserve nothing more
}

// enter waits for a slot in one of the semaphores, and leave gives it back.
func (a *reservation) enter(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		a.slot = slots
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (a *reservation) leave() {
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
	a.leave()
	return a.enter(ctx, a.folds.archived)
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
		a.leave()
		a.slot = a.folds.waiting
	default:
		// All slots for waiting are taken. The request may still wait if it has another slot or some bytes, because these
		// limit the number of such requests, too.
		if a.slot == nil && a.reserved == 0 {
			return response.ErrOverloaded
		}
	}
	err := a.resize(ctx, share{copies * need.Bytes, need.Remote})
	if err == nil {
		a.leave()
		a.reserved = need.Bytes
	}
	return err
}

// resize changes the reservation's share of the budget to want. It waits for the bytes until the deadline.
func (a *reservation) resize(ctx context.Context, want share) error {
	if a.folds.Answers.try(&a.share, want) {
		return nil
	}
	memory.NoteWait(ctx) // tells the reading code that it is about to wait: see memory.OnWait
	ctx, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	return a.folds.Answers.await(ctx, &a.share, want)
}

// end gives back the slot when build has returned. The bytes stay reserved.
func (a *reservation) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leave()
	a.ended = true
}

// free gives back the bytes. try always succeeds if a share shrinks.
func (a *reservation) free() { a.folds.Answers.try(&a.share, share{}) }
