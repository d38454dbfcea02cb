package flow

import (
	"context"
	"sync"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/detour"
)

// Folds limits the memory of answers that are computed from events.
type Folds struct {
	running  chan struct{} // one element for each running fold that needs only this node
	archived chan struct{} // one element for each running fold that reads the archive
	Answers  *Budget       // memory of the answers that are not written yet
	wait     time.Duration // how long a fold waits at most until it can run
}

// maxFolds is the number of folds that can run at the same time. Each can need as much memory as a run. More
// folds than processors would only use memory while they wait.
const maxFolds = 16

// maxArchivedFolds is the same for folds that read the archive. They have their own limit, so that a slow bucket does
// not delay the other folds.
const maxArchivedFolds = 32

// answersBytes is the memory for computed Answers: projections, and the snapshots for clients that join.
const answersBytes = 128 << 20

// NewFolds returns the limits. A fold waits at most for the given time until it can run.
func NewFolds(wait time.Duration) *Folds {
	return &Folds{
		running: make(chan struct{}, maxFolds), archived: make(chan struct{}, maxArchivedFolds),
		Answers: NewBudget(answersBytes), wait: wait,
	}
}

// Answer builds an answer from folds. It limits the number of folds that run at the same time, and takes the
// answer's size from the budget. build must read with the context that it gets. Call free when the answer is written.
func (f *Folds) Answer(ctx context.Context, build func(context.Context) ([]byte, error)) (free func(), err error) {
	wait, cancel := context.WithTimeoutCause(ctx, f.wait, response.ErrOverloaded)
	defer cancel()
	select {
	case f.running <- struct{}{}:
	case <-wait.Done():
		return nil, context.Cause(wait)
	}
	s := &foldSlot{folds: f, in: f.running}
	defer s.leave()
	b, err := build(detour.With(ctx, s.move))
	if err != nil {
		return nil, err
	}
	free, ok := f.Answers.Take(cap(b))
	if !ok {
		return nil, response.ErrOverloaded
	}
	return free, nil
}

// foldSlot is the place of one fold in one of the two limits.
type foldSlot struct {
	folds *Folds
	in    chan struct{} // nil: in neither

	moved sync.Once // reads of one fold can run at the same time
	err   error     // of the move
}

// move gives the fold a place among those that read the archive. It first frees its other place.
func (s *foldSlot) move(ctx context.Context) error {
	s.moved.Do(func() {
		<-s.in
		s.in = nil
		select {
		case s.folds.archived <- struct{}{}:
			s.in = s.folds.archived
		case <-ctx.Done():
			s.err = context.Cause(ctx)
		}
	})
	return s.err
}

func (s *foldSlot) leave() {
	s.moved.Do(func() {}) // a read that outlives its fold takes no place
	if s.in != nil {
		<-s.in
	}
}
