package flow

import (
	"context"
	"math"
	"runtime/debug"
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
//     until the budget Responses has the bytes, and then gives up its slot: see reservation.reserve.
//  4. When the response is built, only its own size stays reserved, until it is written.
//
// Each kind of slot is a buffered channel that is used as a semaphore.
type Folds struct {
	running   chan struct{}   // the slots of small folds that need only this node
	archived  chan struct{}   // the slots of small folds that read the archive
	waiting   chan struct{}   // the slots of large folds that wait for memory
	Responses *ResponseBudget // the bytes that all responses share
	wait      time.Duration   // after this time, a request no longer waits for a slot or for memory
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

// NewFolds returns the limits. A request waits at most for the given time.
func NewFolds(wait time.Duration) *Folds {
	memoryLimit := debug.SetMemoryLimit(-1) // -1 only reads it
	return &Folds{
		running:   make(chan struct{}, maxFolds),
		archived:  make(chan struct{}, maxArchivedFolds),
		waiting:   make(chan struct{}, maxWaitingFolds),
		Responses: NewResponseBudget(responseBudgetBytes(memoryLimit)),
		wait:      wait,
	}
}

// BuildResponse builds a response from folds, within the limits. build must read with the context that it gets. Afterwards, only
// the size of the bytes that build has returned stays reserved. Call free when the response is written.
func (f *Folds) BuildResponse(ctx context.Context, build func(context.Context) ([]byte, error)) (free func(), err error) {
	a := &reservation{folds: f, deadline: time.Now().Add(f.wait)}
	wait, cancel := context.WithDeadlineCause(ctx, a.deadline, response.ErrOverloaded)
	defer cancel()
	if err := a.takeSlot(wait, f.running); err != nil {
		return nil, err
	}
	defer func() {
		a.endBuild()
		if free == nil { // also after a panic
			a.freeBytes()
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
	return a.freeBytes, nil
}
