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

// Folds limits the memory of responses that are computed from events, such as transcripts. A request does not know the size
// at first. So it begins with a slot, which is enough for a small response. Before it reads more, it exchanges the slot for
// bytes of the budget: see [memory.Reserve].
type Folds struct {
	running  chan struct{} // the slots of small folds that need only this node
	archived chan struct{} // the slots of small folds that read the archive
	waiting  chan struct{} // the slots of large folds that wait for memory
	Answers  *AnswerBudget
	wait     time.Duration // after this time, a request no longer waits for a slot or for memory
}

const (
	// The slots are separate, so that a slow bucket and large runs do not delay other folds.
	maxFolds         = 16
	maxArchivedFolds = 32
	maxWaitingFolds  = 128
	// copies is how often the data of a response can be in memory at once: in a checkpoint, the fold, a conversion and the response.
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

// NewFolds returns the limits. A request waits at most for the given time.
func NewFolds(wait time.Duration) *Folds {
	return &Folds{
		running: make(chan struct{}, maxFolds), archived: make(chan struct{}, maxArchivedFolds), waiting: make(chan struct{}, maxWaitingFolds),
		Answers: NewAnswerBudget(responseBudgetBytes(debug.SetMemoryLimit(-1))), wait: wait,
	}
}

// Response builds a response from folds, within the limits. build must read with the context that it gets. Afterwards, only
// the size of the response stays reserved. Call free when the response is written.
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
	b, err := build(memory.WithBudget(remotewait.With(ctx, a.detour), a.reserve))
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
	share    share // protected by the budget

	mu       sync.Mutex    // reads of one response can run at the same time
	slot     chan struct{} // nil: it has none
	reserved int64
	ended    bool // a read that outlives its response takes nothing
}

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

// detour moves a small fold to the slots for folds that read the archive.
func (a *reservation) detour(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.slot != a.folds.running {
		return nil
	}
	a.leave()
	return a.enter(ctx, a.folds.archived)
}

// reserve exchanges the slot for bytes.
func (a *reservation) reserve(ctx context.Context, need memory.Need) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended || need.Bytes <= a.reserved {
		return nil
	}
	select {
	case a.folds.waiting <- struct{}{}:
		a.leave()
		a.slot = a.folds.waiting
	default: // it waits in its own slot, or with the bytes that it has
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

func (a *reservation) resize(ctx context.Context, want share) error {
	if a.folds.Answers.try(&a.share, want) {
		return nil
	}
	memory.NoteWait(ctx)
	ctx, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	return a.folds.Answers.await(ctx, &a.share, want)
}

func (a *reservation) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leave()
	a.ended = true
}

func (a *reservation) free() { a.folds.Answers.try(&a.share, share{}) }
