package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection/continuation"
)

// If A fails, and its retry B fails too, the retry C continues the "chain" A, B. This file opens the runs of a chain for package
// earlier, and reads with it what C inherits from them.

// RetriedSteps returns what a retry continues; see [continuation.Retried]. It has the content of step records, so only writers of all
// the returned runs may get it.
func (rd *RetryReader) RetriedSteps(ctx context.Context, retry event.RunID) (steps event.RetriedSteps, runs []event.RunID, err error) {
	err = rd.withRetry(ctx, retry, func(log *earlierLog, chain []*continuation.Run, retry *continuation.Run) (err error) {
		for _, r := range chain {
			runs = append(runs, r.ID)
		}
		steps, err = continuation.Retried(log, chain, retry)
		return err
	})
	return steps, runs, err
}

// OutrunCalls returns the calls whose children a retry does not continue, because their steps have lost a race and the agent
// has continued without them. [continuation.Outrun] decides which these are.
func (rd *RetryReader) OutrunCalls(ctx context.Context, retry event.RunID) (calls []childrun.CallID, err error) {
	err = rd.withRetry(ctx, retry, func(log *earlierLog, chain []*continuation.Run, retry *continuation.Run) error {
		steps, err := continuation.Outrun(log, chain, retry)
		if err == nil {
			calls, err = rd.callsOf(log, chain[0], steps)
		}
		return err
	})
	return calls, err
}

// withRetry calls use with a retry and the failed runs before it.
func (rd *RetryReader) withRetry(ctx context.Context, id event.RunID, use func(*earlierLog, []*continuation.Run, *continuation.Run) error) error {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return rd.state.StopIfDamaged(err)
	}
	defer s.Close()
	return rd.withChain(ctx, s.Run.RetryOf(), func(log *earlierLog, chain []*continuation.Run) error {
		retry := earlierRun(s.Run)
		log.reads[retry] = s
		return use(log, chain, retry)
	})
}

// withChain calls use with a failed run and the runs that it has retried, the oldest first.
func (rd *RetryReader) withChain(ctx context.Context, id event.RunID, use func(*earlierLog, []*continuation.Run) error) error {
	// Package continuation gets the events of a run from log, which needs an open read of that run in its map reads.
	log := &earlierLog{ctx: ctx, reads: map[*continuation.Run]*state.RunRead{}}
	var chain []*continuation.Run
	for id != "" {
		s, err := rd.state.ReadRun(id)
		// A deleted run leaves a gap in the chain. So does an older run that is unknown, because its id is forgotten. Only the
		// run that the caller has named is reported as not found.
		if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) && len(chain) > 0 {
			return &event.NotRetryable{Reason: event.RetryIncomplete}
		}
		if err != nil {
			return rd.state.StopIfDamaged(err)
		}
		defer s.Close()
		if !s.Run.Failed() {
			return &event.NotRetryable{Reason: event.RetryStatus}
		}
		r := earlierRun(s.Run)
		log.reads[r] = s
		chain = append(chain, r)
		id = s.Run.RetryOf()
	}
	slices.Reverse(chain)
	err := use(log, chain)
	if _, refused := errors.AsType[event.Refusal](err); refused {
		return err
	}
	return rd.state.StopIfDamaged(err)
}
