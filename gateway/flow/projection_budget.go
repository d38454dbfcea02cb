package flow

import (
	"context"
	"math"
	"runtime/debug"
	"sync"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/detour"
	"github.com/runlog/runlog/internal/memory"
)

// Folds limits the memory of answers that are computed from events. A request does not know their size at first, so it begins with
// a slot, which is enough for a small answer. Before it reads more, it exchanges the slot for bytes: see [memory.Reserve].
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
	// copies is how often the data of an answer can be in memory at once: in a checkpoint, the fold, a conversion and the answer.
	copies           = 4
	smallAnswerBytes = copies * memory.SmallBytes
)

// answersBytes returns the budget for a soft memory limit of the runtime.
func answersBytes(limit int64) int64 {
	if limit == math.MaxInt64 { // there is none
		return 256 << 20
	}
	return max(limit/8, 32<<20)
}

// NewFolds returns the limits. A request waits at most for the given time.
func NewFolds(wait time.Duration) *Folds {
	return &Folds{
		running: make(chan struct{}, maxFolds), archived: make(chan struct{}, maxArchivedFolds), waiting: make(chan struct{}, maxWaitingFolds),
		Answers: NewAnswerBudget(answersBytes(debug.SetMemoryLimit(-1))), wait: wait,
	}
}

// Answer builds an answer from folds. build must read with the context that it gets. Afterwards, only the size of the answer stays
// reserved. Call free when the answer is written.
func (f *Folds) Answer(ctx context.Context, build func(context.Context) ([]byte, error)) (free func(), err error) {
	a := &answering{folds: f, deadline: time.Now().Add(f.wait)}
	wait, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	if err := a.enter(wait, f.running); err != nil {
		return nil, err
	}
	defer func() {
		if a.end(); free == nil { // also after a panic
			a.free()
		}
	}()
	b, err := build(memory.WithBudget(detour.With(ctx, a.detour), a.reserve))
	if err == nil {
		err = a.resize(ctx, share{bytes: int64(cap(b))})
	}
	if err != nil {
		return nil, err
	}
	return a.free, nil
}

// answering is what one call of [Folds.Answer] holds.
type answering struct {
	folds    *Folds
	deadline time.Time
	share    share // protected by the budget

	mu       sync.Mutex    // reads of one answer can run at the same time
	slot     chan struct{} // nil: it has none
	reserved int64
	ended    bool // a read that outlives its answer takes nothing
}

func (a *answering) enter(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		a.slot = slots
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (a *answering) leave() {
	if a.slot != nil {
		<-a.slot
		a.slot = nil
	}
}

// detour moves a small fold to those that read the archive.
func (a *answering) detour(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.slot != a.folds.running {
		return nil
	}
	a.leave()
	return a.enter(ctx, a.folds.archived)
}

// reserve exchanges the slot for bytes.
func (a *answering) reserve(ctx context.Context, need memory.Need) error {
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

func (a *answering) resize(ctx context.Context, want share) error {
	if a.folds.Answers.try(&a.share, want) {
		return nil
	}
	memory.NoteWait(ctx)
	ctx, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	return a.folds.Answers.await(ctx, &a.share, want)
}

func (a *answering) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leave()
	a.ended = true
}

func (a *answering) free() { a.folds.Answers.try(&a.share, share{}) }
