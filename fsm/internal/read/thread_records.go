package read

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// ThreadRecords reads a thread's events after a cursor: the rest of that run, then the next run, and so on. It returns
// at most maxRecords, and stops when maxBytes of raw JSON are reached. But if there is an event, it returns at least
// one. It stops at the tail of an open run, because the events of later runs come after the end of this run. Runs that
// were deleted by a request, or cancelled before their turn, are passed over. If the cursor is after the last event, the page is empty.
//
// If retention has purged the next events, the error is an [event.ThreadPurged], which says where to continue. At the
// thread's beginning (the zero cursor), purged events are skipped instead, because that reader has not started to
// follow the thread.
//
// The cursor's run is looked up directly. So following a long thread costs no more than following a short one.
func (rd *ThreadReader) ThreadRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, maxRecords, maxBytes int) (reads.ThreadRecordPage, error) {
	page, err := rd.threadRecords(ctx, id, after, maxRecords, maxBytes)
	// The cluster can forget a deleted thread, and its id can then be used again. The cycle is a number that tells the two
	// threads apart. It is read after the events, so that no event is from a later cycle. While the cluster is in cycle 0, so is
	// every thread.
	headErr := rd.state.Lookup(func() error {
		if rd.state.Active.Meta.Forgetting.Cycle == 0 {
			return nil
		}
		t, err := rd.state.FindThread(id)
		page.Cycle = t.Cycle
		return err
	})
	return page, cmp.Or(err, rd.state.StopIfDamaged(headErr))
}

func (rd *ThreadReader) threadRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, maxRecords, maxBytes int) (reads.ThreadRecordPage, error) {
	page := reads.ThreadRecordPage{Next: after}
	// at is the cursor that is read next. page.Next is the cursor for the caller, and can stay behind at.
	//
	// A cursor has an ordinal, which names a run, and an offset in that run. The low bits of the ordinal are the run's position
	// in the thread, which Position returns. The high bits are an era, which changes with each restore from a backup. ordinalOf adds
	// them.
	at := after
	var prefetcher ThreadPrefetch
	room := pageRoom{records: maxRecords, bytes: maxBytes}
	for room.isLeft() {
		// Both results are nil if the thread has no run at this position yet.
		run, deleted, err := rd.state.ReadPosition(id, at.Ordinal.Position())
		if err != nil || run == nil && deleted == nil {
			return page, rd.state.StopIfDamaged(err)
		}
		// The run at this position is deleted. If retention has purged it, deleted.Tail is the number of its events, and a
		// reader that has not read all of them must learn of the gap.
		if run == nil {
			fromStart := after == (event.ThreadCursor{})
			if at.Offset < deleted.Tail && !fromStart {
				return rd.endBeforePurged(ctx, id, page, at)
			}
			if at, err = rd.afterDeletedRun(ctx, id, at, fromStart); err != nil {
				return page, rd.state.StopIfDamaged(err)
			}
			page.Next = at
			continue
		}
		at.Ordinal = ordinalOf(rd.state, run.Run)
		err = room.fill(ctx, &page, run, at, &prefetcher)
		tail, ended := run.Run.Tail, run.Run.Ended()
		run.Close()
		// The run was deleted during the read. The next round finds it deleted, at the offset that this round has reached.
		if errors.Is(err, state.ErrDeletedMeanwhile) {
			if page.Next.Ordinal == at.Ordinal {
				at = page.Next
			}
			continue
		}
		if err != nil {
			return page, rd.state.StopIfDamaged(err)
		}
		// Go on to the next run only if this one has ended, the cursor is not beyond its end, and the page has got all its
		// events.
		isFullBeforeTail := page.Next.Ordinal == at.Ordinal && page.Next.Offset < tail
		if !ended || at.Offset > tail || isFullBeforeTail {
			return page, nil
		}
		at = event.ThreadCursor{Ordinal: at.Ordinal + 1}
	}
	return page, nil
}

// afterDeletedRun returns the cursor after the deleted run at. A reader from the thread's beginning skips further deleted runs, too.
func (rd *ThreadReader) afterDeletedRun(ctx context.Context, id event.ThreadID, at event.ThreadCursor, fromStart bool) (event.ThreadCursor, error) {
	next := event.ThreadCursor{Ordinal: at.Ordinal + 1}
	err := ctx.Err()
	if err == nil && fromStart {
		next.Ordinal, err = rd.nextRun(ctx, id, next.Ordinal)
	}
	return next, err
}

// pageRoom is how much more a page may have.
type pageRoom struct{ records, bytes int }

func (room *pageRoom) isLeft() bool { return room.records > 0 && room.bytes > 0 }

// fill adds the events of a run to a page, beginning at the cursor at, while there is room.
func (room *pageRoom) fill(ctx context.Context, page *reads.ThreadRecordPage, run *state.RunRead, at event.ThreadCursor, prefetcher *ThreadPrefetch) error {
	// The events of a skipped run are left out, so the cursor only moves to its end. The read reaches no queued run, because it
	// stops at the open run before it.
	if run.Run.Dispatch.QueuedOrSkipped() {
		end := event.ThreadCursor{Ordinal: at.Ordinal, Offset: run.Run.Tail}
		if CompareCursors(page.Next, end) < 0 && run.Run.Ended() {
			page.Next = end
		}
		return nil
	}
	// If the run is only in the archive, fetch its events together with those of the next runs.
	if err := prefetcher.Before(ctx, run, at.Offset); err != nil || at.Offset >= run.Run.Tail {
		return err
	}
	return run.Each(ctx, at.Offset, func(r event.Record) bool {
		page.Next = event.ThreadCursor{Ordinal: at.Ordinal, Offset: r.Offset + 1}
		page.Records = append(page.Records, event.ThreadRecord{Run: run.Run.ID, Cursor: page.Next, Record: r})
		room.records--
		room.bytes -= len(r.Raw)
		return room.isLeft()
	})
}

// endBeforePurged ends a page before a purged run. If nothing was read before the gap, it returns the error that says where the
// thread continues.
func (rd *ThreadReader) endBeforePurged(ctx context.Context, id event.ThreadID, page reads.ThreadRecordPage, at event.ThreadCursor) (reads.ThreadRecordPage, error) {
	if len(page.Records) > 0 {
		return page, nil
	}
	next, err := rd.nextRun(ctx, id, at.Ordinal+1)
	if err != nil {
		return page, rd.state.StopIfDamaged(err)
	}
	return page, &event.ThreadPurged{After: at, Next: event.ThreadCursor{Ordinal: next}}
}

// nextRun returns the position of the thread's first run at or after from. If there is none, it returns the position that the
// next run will get. It uses the list of existing runs, because retention may have purged very many.
func (rd *ThreadReader) nextRun(ctx context.Context, id event.ThreadID, from event.Ordinal) (event.Ordinal, error) {
	next := from
	err := rd.state.Lookup(func() error {
		t, err := rd.state.FindThread(id)
		// t.Next is the position of the thread's next run, and futureOrdinal adds the current era.
		next = futureOrdinal(rd.state, max(from.Position(), t.Next))
		return err
	})
	if err != nil {
		return next, err
	}
	err = EachRun(ctx, rd.state, event.RunQuery{ThreadID: id, Ascending: true}, func(r *stored.Run) bool {
		if r.Thread != id || r.Ordinal < from.Position() {
			return true
		}
		next = ordinalOf(rd.state, r)
		return false
	})
	return next, err
}

// CompareCursors orders two positions in a thread, like [cmp.Compare].
func CompareCursors(a, b event.ThreadCursor) int {
	return cmp.Or(cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Offset, b.Offset))
}
