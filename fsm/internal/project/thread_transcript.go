package project

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// The transcript of a thread up to a cursor, which is the position of a run in the thread (its ordinal) and an offset in that
// run. The transcript is cached, so that the next read processes only the new events.
//
// Readers take turns with the lock of a cached transcript. Before the holder waits for the archive or for memory, it stalls the
// lock: the other readers then stop waiting, and compute a transcript of their own.

// ThreadTranscript returns the transcript of a thread's events before a cursor, which must come from a view of the
// thread. The caller must not change the transcript. It calls release when it has read the transcript, because other
// readers of the thread wait for it. If the thread was read before, the cost depends only on the events since then.
//
// If the cursor's run was deleted since the view, the error is [event.ErrRunNotFound].
func (rd *ProjectionReader) ThreadTranscript(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (transcript projection.Fold, release func(), err error) {
	// The ordinal of a cursor also contains an era. Position leaves only the position in the thread.
	before.Ordinal = before.Ordinal.Position()
	var cache *transcriptCache
	var hasArchive bool
	if err := rd.state.Lookup(func() error { cache, hasArchive = rd.cache.transcripts, rd.state.Archive.Packs > 0; return nil }); err != nil {
		return nil, nil, err
	}
	computeUncached := func() (projection.Fold, func(), error) {
		transcript, _, err := rd.foldThreadTo(ctx, id, before)
		return transcript, func() {}, rd.state.StopIfDamaged(err)
	}
	key := transcriptKey{thread: id}
	t := cache.acquire(key)
	// The holder has stalled the lock.
	if t == nil {
		return computeUncached()
	}
	// With lockedCtx, a wait for memory first stalls the lock.
	lockedCtx := memory.OnWait(ctx, t.lock.stall)
	// Wait until the memory budget has room for a response that is made from the cached transcript.
	if err := t.reserve(lockedCtx); err != nil {
		cache.release(key, t)
		return nil, nil, err
	}
	// The cached transcript is valid if no run was deleted since it was computed. Then it is continued. Otherwise it is replaced.
	deleted, err := rd.deletedRuns(id)
	if err == nil && t.fold != nil && t.deleted == deleted {
		// Another reader has already moved the transcript beyond this cursor, and a transcript cannot go back.
		if read.CompareCursors(before, t.at) < 0 {
			cache.release(key, t)
			return computeUncached()
		}
		err = rd.advance(lockedCtx, id, t, before)
	} else if err == nil {
		// The cluster has archived runs, so reading the whole thread may have to wait for the archive.
		if hasArchive {
			t.lock.stall()
		}
		err = rd.startTranscript(lockedCtx, id, t, before, deleted)
	}
	if err != nil {
		t.fold = nil // it can be incomplete
		cache.release(key, t)
		return nil, nil, rd.state.StopIfDamaged(err)
	}
	return t.fold, func() { cache.release(key, t) }, nil
}

// deletedRuns returns a number that changes when a run of the thread is deleted. While this number is the same, the thread's
// ended runs are the same, too.
func (rd *ProjectionReader) deletedRuns(id event.ThreadID) (n uint64, err error) {
	err = rd.state.Lookup(func() error {
		t, err := rd.state.FindThread(id)
		n = t.Losses()
		return err
	})
	return n, err
}

// startTranscript computes the transcript, and puts it into t. It begins at a checkpoint, which is a stored state of the fold,
// if there is one. deleted is what deletedRuns has returned just before. t.at becomes the transcript's position, and t.begun
// says whether the run there has begun in the fold.
func (rd *ProjectionReader) startTranscript(ctx context.Context, id event.ThreadID, t *threadTranscript, before event.ThreadCursor, deleted uint64) (err error) {
	if t.fold, t.begun, err = rd.foldThreadTo(ctx, id, before); err != nil {
		return err
	}
	t.at, t.deleted = before, deleted
	// If a run was deleted during the read, it is not known whether the fold has that run. So the fold serves only this reader:
	// it gets a count that no thread has.
	if now, err := rd.deletedRuns(id); err != nil || now != deleted {
		t.deleted = 1<<64 - 1
	}
	return nil
}

// foldThreadTo processes the runs of a thread up to a cursor. begun reports whether there is a run at the cursor's
// position.
func (rd *ProjectionReader) foldThreadTo(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (fold projection.Fold, begun bool, err error) {
	for tries := 0; ; tries++ {
		fold, begun, err = rd.foldThreadToOnce(ctx, id, before)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return fold, begun, err
		}
	}
}

func (rd *ProjectionReader) foldThreadToOnce(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (fold projection.Fold, begun bool, err error) {
	all, err := rd.readThread(ctx, id)
	if err != nil {
		return nil, false, err
	}
	defer closeAll(all)
	runs := all
	for len(runs) > 0 && runs[len(runs)-1].Run.Ordinal > before.Ordinal {
		runs = runs[:len(runs)-1]
	}
	if len(runs) == 0 {
		if before.Offset > 0 {
			return nil, false, event.ErrRunNotFound
		}
		return projection.New(projection.KindTranscript), false, nil
	}
	last := runs[len(runs)-1].Run
	to := last.Tail
	if begun = last.Ordinal == before.Ordinal; begun {
		to = before.Offset
	}
	switch {
	// The cursor is inside a run that was deleted.
	case !begun && before.Offset > 0:
		return nil, false, event.ErrRunNotFound
	case to > last.Tail:
		return nil, false, &event.OffsetOutOfRange{Offset: to, Tail: last.Tail}
	}
	if runs = runsInHistory(runs, ""); len(runs) == 0 {
		return projection.New(projection.KindTranscript), begun, nil
	}
	// runsInHistory has left a queued or skipped run out, so the transcript ends with the whole run before it.
	if last.Dispatch.QueuedOrSkipped() {
		to = runs[len(runs)-1].Run.Tail
	}
	fold, err = rd.foldRuns(ctx, runs, projection.KindTranscript, to)
	return fold, begun, err
}

// advance processes the events between the transcript's position and a cursor.
func (rd *ProjectionReader) advance(ctx context.Context, id event.ThreadID, t *threadTranscript, before event.ThreadCursor) error {
	var prefetch read.ThreadPrefetch
	for {
		isLast := t.at.Ordinal == before.Ordinal
		reading, _, err := rd.state.ReadPosition(id, t.at.Ordinal)
		if err != nil {
			return err
		}
		// A deleted run is stepped over, unless the transcript or the cursor is inside it.
		if reading == nil && (t.begun || isLast && before.Offset > 0) {
			return event.ErrRunNotFound // deleted a moment ago
		}
		if reading != nil {
			to := reading.Run.Tail
			if isLast {
				to = before.Offset
			}
			t.stallIfArchived(reading)
			// If the run is only in the archive, fetch it together with the next runs of the thread.
			if err = prefetch.Before(ctx, reading, t.at.Offset); err == nil {
				err = t.extend(ctx, reading, to)
			}
			reading.Close()
		}
		if err != nil || isLast {
			return err
		}
		t.at, t.begun = event.ThreadCursor{Ordinal: t.at.Ordinal + 1}, false
	}
}

// stallIfArchived stalls the lock if the rest of the run at the transcript's cursor is only in the archive. It ignores
// errors, because the read finds them again.
func (t *threadTranscript) stallIfArchived(s *state.RunRead) {
	if t.at.Offset < s.Run.Tail {
		if archived, _ := s.Locate(); archived {
			t.lock.stall()
		}
	}
}

// extend processes the events of the run at the transcript's position, up to an offset.
func (t *threadTranscript) extend(ctx context.Context, s *state.RunRead, to event.Offset) error {
	if to > s.Run.Tail {
		return &event.OffsetOutOfRange{Offset: to, Tail: s.Run.Tail}
	}
	// A skipped run is in no transcript. The run cannot be queued, because no cursor comes after a queued run.
	if s.Run.Dispatch.QueuedOrSkipped() {
		t.at.Offset = to
		return nil
	}
	if !t.begun {
		projection.BeginRun(t.fold, s.Run.ID)
		// A run's number counts from 1, and its ordinal from 0.
		projection.NumberRun(t.fold, uint64(s.Run.Ordinal)+1)
		t.begun = true
	}
	if t.at.Offset == to {
		return nil
	}
	// Wait until the memory budget has room for the transcript with the new events.
	if err := reserve(ctx, int64(t.fold.Size())+bytesOf(s, to-t.at.Offset), s); err != nil {
		return err
	}
	err := s.Each(ctx, t.at.Offset, func(r event.Record) bool {
		t.fold.Apply(r)
		t.at.Offset = r.Offset + 1
		return t.at.Offset < to
	})
	return err
}
