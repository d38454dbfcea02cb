package read

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// Reads of the step records of a run or thread, with their content. A new host needs them to skip the finished steps.

// maxSearchBytes is how many bytes of events one search for step records reads, unless a single event is larger. So a
// request ends soon, also in a run with gigabytes of text.
const maxSearchBytes = 64 << 20

// openRunCost is what it costs to open a run of a thread, counted as bytes of events.
const openRunCost = 16 << 10

// stepSearch is the remaining budget of one search for step records.
type stepSearch struct {
	records, bytes int // of the step records
	searchBytes    int // of all events
}

func (q *stepSearch) done() bool { return q.records <= 0 || q.bytes <= 0 || q.searchBytes <= 0 }

// run calls found with a run's step records, beginning at offset from. It returns the offset at which it stopped.
func (q *stepSearch) run(ctx context.Context, s *state.RunRead, from event.Offset, found func(event.Record)) (next event.Offset, err error) {
	next = from
	// Unlike other reads, EachWhole does not leave out the content of step records.
	err = s.EachWhole(ctx, from, func(r event.Record) bool {
		next = r.Offset + 1
		q.searchBytes -= len(r.Raw)
		if event.IsStepRecord(r.Raw) {
			r.Raw = bytes.Clone(r.Raw) // otherwise each small record keeps its whole segment in memory
			found(r)
			q.records--
			q.bytes -= len(r.Raw)
		}
		return !q.done()
	})
	return next, err
}

// StepRecords returns a run's step records with their content, beginning at offset from. Only writers of the run may get
// them. It returns at most maxRecords, and stops when maxBytes of raw JSON are reached. It also stops after many other
// events, so a page can be empty although more follow. If from is beyond the tail, the error is an *event.OffsetOutOfRange.
func (rd *RunReader) StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (reads.StepRecordPage, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return reads.StepRecordPage{}, err
	}
	defer s.Close()
	page := reads.StepRecordPage{Tail: s.Run.Tail}
	if from > page.Tail {
		return reads.StepRecordPage{}, &event.OffsetOutOfRange{Offset: from, Tail: page.Tail}
	}
	q := stepSearch{maxRecords, maxBytes, maxSearchBytes}
	page.Next, err = q.run(ctx, s, from, func(r event.Record) { page.Records = append(page.Records, r) })
	return page, rd.state.StopIfDamaged(err)
}

// ThreadStepRecords is [RunReader.StepRecords] for the runs of a thread, in order of creation. It skips deleted runs, and
// does not wait for the end of open ones. more reports whether the thread has events after page.Next. If the cursor is inside
// a deleted run, the caller has only a part of its records, and the error is [event.ErrRunDeleted].
func (rd *ThreadReader) ThreadStepRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, maxRecords, maxBytes int) (page reads.ThreadRecordPage, more bool, err error) {
	q := stepSearch{maxRecords, maxBytes, maxSearchBytes}
	var ahead ThreadPrefetch
	for page.Next = after; err == nil; err = cmp.Or(err, ctx.Err()) {
		at := page.Next
		// Each round handles one position of the thread. The ordinal of a cursor also contains an era, which Position removes.
		s, deleted, readErr := rd.state.ReadPosition(id, at.Ordinal.Position())
		switch {
		case readErr != nil:
			err = readErr
		// The cursor is inside a run that was deleted since the last page.
		case deleted != nil && at.Offset > 0:
			err = event.ErrRunDeleted
		// The cursor is at the beginning of a deleted run, which is skipped.
		case deleted != nil:
			page.Next = event.ThreadCursor{Ordinal: at.Ordinal + 1}
			if deleted.Purged { // retention may have purged very many
				page.Next.Ordinal, err = rd.nextRun(ctx, id, page.Next.Ordinal)
			}
		// The thread has no run at this position yet.
		case s == nil:
			return page, false, nil
		// The run is read up to its tail.
		case at.Offset >= s.Run.Tail:
			s.Close()
			page.Next = event.ThreadCursor{Ordinal: at.Ordinal + 1}
		// More events follow, but the budget is used up.
		case q.done():
			s.Close()
			return page, true, nil
		default:
			// If the run is only in the archive, this prefetches it together with the next runs of the thread.
			if err = ahead.Before(ctx, s, at.Offset); err != nil {
				s.Close()
				break
			}
			if err = rd.noteOverdue(&page, s.Run); err != nil {
				s.Close()
				break
			}
			q.searchBytes -= openRunCost
			page.Next.Offset, err = q.run(ctx, s, at.Offset, func(r event.Record) {
				cursor := event.ThreadCursor{Ordinal: at.Ordinal, Offset: r.Offset + 1}
				page.Records = append(page.Records, event.ThreadRecord{Run: s.Run.ID, Cursor: cursor, Record: r})
			})
			if page.Next.Offset >= s.Run.Tail {
				page.Next = event.ThreadCursor{Ordinal: at.Ordinal + 1}
			}
			s.Close()
			if errors.Is(err, state.ErrDeletedMeanwhile) {
				err = nil // the next round finds the run deleted
			}
		}
	}
	return page, false, rd.state.StopIfDamaged(err)
}

// noteOverdue adds a run to [reads.ThreadRecordPage.Overdue] if it belongs there.
func (rd *ThreadReader) noteOverdue(page *reads.ThreadRecordPage, r *stored.Run) error {
	return rd.state.Lookup(func() error {
		isOverdue, err := rd.state.IsOverdue(r)
		if isOverdue {
			page.Overdue = append(page.Overdue, r.ID)
		}
		return err
	})
}
