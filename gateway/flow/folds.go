package flow

import (
	"context"
	"time"

	"github.com/runlog/runlog/gateway/response"
)

// Folds limits the memory of answers that are computed from events.
type Folds struct {
	running chan struct{} // one element for each running fold
	Answers *Budget       // memory of the answers that are not written yet
	wait    time.Duration // how long a fold waits at most until it can run
}

// maxFolds is the number of folds that can run at the same time. Each can need as much memory as a run. More
// folds than processors would only use memory while they wait.
const maxFolds = 16

// answersBytes is the memory for computed Answers: projections, and the snapshots for clients that join.
const answersBytes = 128 << 20

// NewFolds returns the limits. A fold waits at most for the given time until it can run.
func NewFolds(wait time.Duration) *Folds {
	return &Folds{running: make(chan struct{}, maxFolds), Answers: NewBudget(answersBytes), wait: wait}
}

// Answer builds an answer from folds. It limits the number of folds that run at the same time, and takes the
// answer's size from the budget. Call free when the answer is written.
func (f *Folds) Answer(ctx context.Context, build func() ([]byte, error)) (free func(), err error) {
	wait, cancel := context.WithTimeoutCause(ctx, f.wait, response.ErrOverloaded)
	defer cancel()
	select {
	case f.running <- struct{}{}:
		defer func() { <-f.running }()
	case <-wait.Done():
		return nil, context.Cause(wait)
	}
	b, err := build()
	if err != nil {
		return nil, err
	}
	free, ok := f.Answers.Take(cap(b))
	if !ok {
		return nil, response.ErrOverloaded
	}
	return free, nil
}
