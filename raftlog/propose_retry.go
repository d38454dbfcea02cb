package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// If a proposer cannot tell whether its command was written, it sends the command again, provided that a second copy does no
// harm. The first attempt may have been written, so a refusal of the retry does not mean that nothing was. This file finds the
// right result for the caller. There are three:
//
//   - The retry's result, if the first attempt cannot have changed it.
//   - A success without the refusal, if what the caller wanted is true now.
//   - ErrOutcomeUnknown, which p.giveUp returns, if the first attempt may have caused the refusal.
//
// The file also logs unknown outcomes, at a limited rate.

// resolveRetry decides what the result of a retry means for the whole request.
func (p *proposal) resolveRetry(ctx context.Context, r command.Result) (command.Result, error) {
	switch c := p.cmd.(type) {
	case *command.Append:
		return p.resolveAppendRetry(ctx, &c.Batch, r)
	case command.CreateRun:
		if c.Append != nil {
			return p.resolveAppendRetry(ctx, c.Append, r)
		}
		// The retry has created the run, or an idempotency key shows that the run belongs to this request.
		if r.Refusal == nil && (r.Created || c.Key != (event.IdempotencyKey{})) {
			return r, nil
		}
		// The run exists, and the first attempt may have created it. Or the retry was rejected because of
		// something that the first attempt created.
		return command.Result{}, p.giveUp(r.Refusal)
	case command.DeleteRun:
		// The run is deleted, as requested. Here and below, a Result with only an index is a plain success.
		if errors.Is(r.Refusal, event.ErrRunDeleted) {
			return command.Result{Index: r.Index}, nil
		}
	case command.AcquireLease, command.AcquireLock:
		// The first attempt may have acquired the lease, and another host may have acquired it since.
		if errors.Is(r.Refusal, event.ErrFenced) || errors.Is(r.Refusal, event.ErrLeaseHeld) {
			return command.Result{}, p.giveUp(r.Refusal)
		}
	case command.ReleaseLease, command.GiveBack, command.ReleaseLock:
		// Another host has the lease, or nobody. In both cases it is no longer held at this epoch, as requested.
		if errors.Is(r.Refusal, event.ErrFenced) {
			return command.Result{Index: r.Index}, nil
		}
	case command.DeleteStream:
		if errors.Is(r.Refusal, event.ErrStreamNotFound) || errors.Is(r.Refusal, event.ErrStreamGone) {
			return command.Result{Index: r.Index}, nil
		}
	case *command.CreateStream, *command.AppendStream:
		// The first attempt may have had an effect, and the stream may have been deleted since.
		if errors.Is(r.Refusal, event.ErrStreamNotFound) || errors.Is(r.Refusal, event.ErrStreamGone) || errors.Is(r.Refusal, event.ErrStreamExists) {
			return command.Result{}, p.giveUp(r.Refusal)
		}
	case *command.OpenRunStream, *command.AppendRunStream, *command.Conditional:
		if r.Refusal != nil { // perhaps because of the first attempt
			return command.Result{}, p.giveUp(r.Refusal)
		}
	case command.CancelRun, command.CancelWithInterrupts:
		if errors.Is(r.Refusal, event.ErrRunEnded) {
			return command.Result{}, p.giveUp(r.Refusal) // perhaps because of this same cancel
		}
	}
	return r, nil
}

// resolveAppendRetry is resolveRetry for an append.
func (p *proposal) resolveAppendRetry(ctx context.Context, b *event.Batch, r command.Result) (command.Result, error) {
	switch {
	case r.Refusal == nil:
		// The retry was written, or was recognised as a duplicate.
		return r, nil
	case errors.Is(r.Refusal, event.ErrRunNotFound):
		return r, nil // nothing was ever written to it
	case b.Producer != nil && !precedesDuplicateCheck(r.Refusal):
		// The state machine remembers the sequence numbers of a producer. It has checked for a duplicate before this refusal,
		// and found none. So the first attempt was never written.
		return r, nil
	case b.Expect != nil && len(b.Events) > 0 && !errors.Is(r.Refusal, event.ErrRunDeleted):
		// The append names the offset at which it must land. So the events at that offset show whether the first attempt did.
		return p.resolveFromLog(ctx, b, r)
	}
	return command.Result{}, p.giveUp(r.Refusal)
}

// precedesDuplicateCheck reports whether the state machine checks this reason before it checks for duplicates.
func precedesDuplicateCheck(r event.Refusal) bool {
	for _, e := range []error{event.ErrRunDeleted, event.ErrEpochRequired, event.ErrFenced, event.ErrProducerFenced} {
		if errors.Is(r, e) {
			return true
		}
	}
	return false
}

// resolveFromLog checks whether the events of the batch are in the log at their expected offset. If they are, an earlier
// attempt wrote them, and the result is that of a successful append. Otherwise the rejection is right.
func (p *proposal) resolveFromLog(ctx context.Context, b *event.Batch, r command.Result) (command.Result, error) {
	ours, err := p.isInLog(ctx, b, r.Index)
	switch {
	case err != nil:
		return command.Result{}, p.giveUp(err)
	case !ours:
		return r, nil
	}
	return command.Result{Index: r.Index, Appended: command.Appended{
		FirstOffset: *b.Expect, Tail: *b.Expect + event.Offset(len(b.Events)), Duplicate: true,
	}}, nil
}

// isInLog reports whether the run has the events of the batch at their expected offset, once the entry at index is applied.
func (p *proposal) isInLog(ctx context.Context, b *event.Batch, index uint64) (bool, error) {
	if err := p.committer.state.WaitApplied(ctx, index); err != nil {
		return false, err
	}
	for i := 0; i < len(b.Events); {
		page, err := p.committer.state.WholeRecords(ctx, b.Run, *b.Expect+event.Offset(i), len(b.Events)-i, event.MaxBatchBytes)
		if errors.Is(err, event.ErrOffsetOutOfRange) || (err == nil && len(page.Records) == 0) {
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("compare run %s at %d: %w", b.Run, *b.Expect, err)
		}
		for _, rec := range page.Records {
			if !bytes.Equal(rec.Raw, b.Events[i].Raw) || (b.Epoch != nil && rec.Epoch != *b.Epoch) {
				return false, nil
			}
			i++
		}
	}
	return true, nil
}

// logUnknownEvery limits how often unknown outcomes are logged. When a connection or a leader is lost, there are hundreds
// of them.
const logUnknownEvery = time.Second

// unknownOutcomeLog logs why the outcome of commands is unknown.
type unknownOutcomeLog struct {
	logger *slog.Logger

	mu       sync.Mutex
	logged   time.Time
	unlogged int // commands since the last message
}

func (d *unknownOutcomeLog) record(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unlogged++
	if !d.logged.IsZero() && time.Since(d.logged) < logUnknownEvery {
		return
	}
	d.logger.Warn("the outcome of commands is unknown", "commands", d.unlogged, "error", why)
	d.logged, d.unlogged = time.Now(), 0
}
