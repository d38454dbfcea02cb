package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/alignment"
)

// A host that takes a run over can send all its events again, from the first one. That is a replay. This file compares
// (aligns) these events with the log, and appends only those that the log lacks.

// Source opens a host's whole stream from its first event. The stream may have any form that package eventfile
// reads, usually one event per line. It may stay open while the agent is running. Closing it must end a Read in
// progress.
type Source func() (io.ReadCloser, error)

// FileSource reads the current content of a journal file.
func FileSource(path string) Source {
	return func() (io.ReadCloser, error) { return os.Open(path) }
}

// ReplayResult is the result of a replay that reached the end of its stream.
type ReplayResult struct {
	// Matched is the number of stored events that were also in the replayed stream.
	Matched uint64 `json:"matched"`
	// Skipped is the number of stored CUSTOM and RAW events that are not in the replayed stream. They are
	// accepted because only the earlier host could have sent them.
	Skipped uint64 `json:"skipped"`
	// Lacking is the number of CUSTOM and RAW events of the stream that are not in the log and can no longer be
	// inserted. They were left out.
	Lacking  uint64       `json:"lacking"`
	Appended uint64       `json:"appended"`
	Tail     event.Offset `json:"tail"`
	// CancelRequested is true if somebody has requested the end of the run.
	CancelRequested bool `json:"cancelRequested"`
	// Token lets a read on any node see the appended events. It is empty if nothing was appended.
	Token Token `json:"token"`
}

// ReplayProgress is the progress of a replay.
type ReplayProgress struct {
	// Through is the number of events, from the start of the stream, that are known to be stored durably.
	Through         uint64       `json:"through"`
	Appended        uint64       `json:"appended"`
	Tail            event.Offset `json:"tail"`
	CancelRequested bool         `json:"cancelRequested"`
}

// Replay sends a host's whole stream again from its first event. The caller must hold the run's lease at epoch.
// Events that are already in the log are skipped, missing ones are appended. Readers see neither gaps nor
// repeated events.
//
// Compared with the log, the stream may have different delta boundaries and timestamps, and may lack live-only
// CUSTOM and RAW events. It may end anywhere. Send later events with [Client.Append].
//
// The client reads the log and compares it with the stream. It sends the missing events in small appends, one
// after another. So a replay works through any proxy, and continues after a broken connection or a change of
// leader. It fails when a request gets no response for Config.RetryFor: with [ErrOutcomeUnknown] if events may
// have been appended, otherwise with [ErrUnavailable]. In both cases it is safe to call Replay again.
//
// If progress is not nil, it is called in order whenever more events are stored.
//
// Refusals:
//
//   - [event.ErrDiverged], when the stream differs from the log. The error has the offset, both events and the
//     field. Nothing was written after that offset.
//   - [event.ErrFenced], when another host has taken the run over.
//   - [event.ErrRunEnded], when the run has ended and some events of the stream are missing in it.
//
// An error of the source ends the replay.
func (c *Client) Replay(ctx context.Context, run event.RunID, epoch event.Epoch, source Source, progress func(ReplayProgress)) (ReplayResult, error) {
	in, err := source()
	if err != nil {
		return ReplayResult{}, fmt.Errorf("replay run %s: source: %w", run, err)
	}
	events := eventfile.ReadAhead(in)
	// The deferred calls run from last to first. Closing the source ends a Read in progress, so that Wait can return.
	defer events.Wait()
	defer in.Close()
	defer events.Stop()
	// The first page of the log has at most 64 events. storedRun adapts that limit to the size of the events.
	r := &replay{run: run, epoch: epoch, log: &storedRun{c: c, id: run, limit: 64}, progress: progress}
	result, err := r.send(ctx, events)
	if err != nil {
		return ReplayResult{}, fmt.Errorf("replay run %s: %w", run, err)
	}
	return result, nil
}

// replay is the state of one call of Replay. It aligns the events with the log and appends those that the log
// lacks. The expected offset of each append is the tail that the alignment has reached. So the cluster rejects
// an append if the log contains events that the alignment has not seen. The alignment then continues with these
// events.
type replay struct {
	run      event.RunID
	epoch    event.Epoch
	log      *storedRun // reads the run's stored events. log.refresh reads the run's state again, into log.run
	align    *alignment.Aligner
	progress func(ReplayProgress)

	reported  ReplayProgress // last progress that the caller was given
	conflicts int            // number of appends in a row that were rejected because the log had grown
	cancelled bool           // somebody asked for the run's end
	ended     bool           // the run has ended during this replay
	token     Token
}

// Limits of a replay.
const (
	// maxConflicts limits how often in a row an append may fail because the log has grown.
	maxConflicts = 100
	// replayBytes limits one append, unless a single event is larger.
	replayBytes = 512 << 10
)

// send aligns and appends the events of the source, batch by batch, until the source ends.
func (r *replay) send(ctx context.Context, in *eventfile.Ahead) (ReplayResult, error) {
	if err := r.log.refresh(ctx); err != nil {
		return ReplayResult{}, err
	}
	if err := r.checkEpoch(); err != nil {
		return ReplayResult{}, err // check this here because the replay may have nothing to append
	}
	r.align = alignment.NewAligner(r.log, r.run, r.log.run.ThreadID)
	for {
		events, inputErr := in.Next(ctx, event.MaxBatchEvents, false) // false: do not wait for a full batch
		if ctx.Err() != nil {
			return ReplayResult{}, fmt.Errorf("%w: %w", r.abortError(), context.Cause(ctx))
		}
		ended := errors.Is(inputErr, io.EOF)
		if err := r.alignAndFlush(ctx, events, ended); err != nil {
			return ReplayResult{}, r.replayError(ctx, err)
		}
		switch {
		case ended:
			return r.result(ctx)
		case inputErr != nil:
			return ReplayResult{}, fmt.Errorf("source: %w", inputErr)
		}
	}
}

// checkEpoch returns an error if the caller does not hold the run, according to the last read of the run.
func (r *replay) checkEpoch() error {
	if r.log.found && r.epoch != r.log.run.Epoch {
		return &event.Fenced{Epoch: r.epoch, CurrentEpoch: r.log.run.Epoch}
	}
	return nil
}

// abortError returns the error of a replay that must stop: it depends on whether events were appended.
func (r *replay) abortError() error {
	if r.align.Appended() > 0 {
		return ErrOutcomeUnknown
	}
	return ErrUnavailable
}

// replayError converts the error of one request, or of the alignment, to the error of the replay.
func (r *replay) replayError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil && !isRefusal(err):
		// The caller has ended ctx, so report that instead of the error of the aborted request.
		return fmt.Errorf("%w: %w", r.abortError(), context.Cause(ctx))
	case errors.Is(err, ErrUnavailable) && r.align.Appended() > 0:
		// ErrUnavailable promises that nothing was written. That is true for the last request, but not for the replay.
		return fmt.Errorf("%w: %d events were appended before this: %v", ErrOutcomeUnknown, r.align.Appended(), err) // %v, so that errors.Is does not find ErrUnavailable
	case errors.Is(err, event.ErrDiverged):
		// Perhaps the only difference is the closing events with which the cluster has ended the run meanwhile. Then the replay
		// is correct but too late, and Ending returns a RunEnded instead of err.
		if failed := r.log.refresh(ctx); failed != nil {
			return err
		}
		return alignment.Ending(ctx, r.log, r.log.run, err)
	}
	return err
}

// alignAndFlush aligns events and appends what is ready.
func (r *replay) alignAndFlush(ctx context.Context, events []eventfile.Entry, last bool) error {
	for _, e := range events {
		if _, err := r.align.Take(ctx, e.Event); err != nil {
			return err
		}
	}
	if last {
		r.align.End()
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	r.report()
	return nil
}

// flush appends the events that the aligner has found to be missing in the log.
func (r *replay) flush(ctx context.Context) error {
	maxEvents := event.MaxBatchEvents
	for {
		events := r.align.Ready(maxEvents, replayBytes)
		if len(events) == 0 {
			return nil
		}
		tail := r.align.Tail()
		done, err := r.log.c.Append(ctx, event.Batch{Run: r.run, Epoch: &r.epoch, Expect: &tail, Events: events})
		var invalid *event.InvalidEvent
		switch {
		case err == nil:
			r.confirm(done, len(events))
			maxEvents = event.MaxBatchEvents
			continue
		case errors.Is(err, event.ErrOffsetConflict), isRefusal(err) && errors.Is(err, ErrOutcomeUnknown):
			// The log has events that the aligner has not seen, or an earlier attempt of this append may have been stored.
			err = r.realign(ctx, err)
		case errors.Is(err, event.ErrRunEnded) && !r.ended:
			// Another replay of the same stream may have ended the run, and then the log lacks nothing. Check that once.
			r.ended = true
			err = r.realign(ctx, err)
		case errors.As(err, &invalid) && invalid.Index > 0:
			maxEvents, err = invalid.Index, nil // append the events before the invalid one first
		case errors.As(err, &invalid):
			// The first event of the batch is invalid. Report its index in the whole stream, and not in the batch.
			err = &event.InvalidEvent{Index: r.align.Through(), Reason: invalid.Reason}
		}
		if err != nil {
			return err
		}
	}
}

// confirm records that an append has stored the next n missing events.
func (r *replay) confirm(done Appended, n int) {
	r.align.Confirm(n)
	r.log.advanceTail(done.Tail)
	r.conflicts, r.token = 0, done.Token
	r.cancelled = r.cancelled || done.CancelRequested
	r.report()
}

// realign reads the log again and continues the alignment at its new end. It is called after a rejected append.
// The reason may be an earlier attempt of the same append that succeeded.
func (r *replay) realign(ctx context.Context, why error) error {
	if r.conflicts++; r.conflicts > maxConflicts {
		return why
	}
	if err := r.log.refresh(ctx); err != nil {
		return err
	}
	// After an unknown outcome, the events that Again finds in the log count as appended, and not as matched.
	return r.align.Again(ctx, errors.Is(why, ErrOutcomeUnknown))
}

// report calls progress if there is any new progress.
func (r *replay) report() {
	p := ReplayProgress{uint64(r.align.Through()), uint64(r.align.Appended()), r.align.Tail(), r.cancelled}
	if r.progress != nil && p != r.reported {
		r.progress(p)
	}
	r.reported = p
}

// result reads the run once more. The replay may have stopped before the tail. Also, if all events were already
// in the log, no append has checked that the caller still holds the run.
func (r *replay) result(ctx context.Context) (ReplayResult, error) {
	if err := r.log.refresh(ctx); err != nil {
		return ReplayResult{}, r.replayError(ctx, err)
	}
	if err := r.checkEpoch(); err != nil {
		return ReplayResult{}, err
	}
	return ReplayResult{
		Matched: uint64(r.align.Matched()), Skipped: uint64(r.align.Skipped()), Lacking: uint64(r.align.Lacking()),
		Appended: uint64(r.align.Appended()), Tail: max(r.align.Tail(), r.log.run.Tail),
		CancelRequested: r.cancelled || r.log.run.CancelRequested, Token: r.token,
	}, nil
}
