package fsm

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// logRead gives access to a log's records before tail, as of one moment. Records that are deleted later can still be
// read, unless the read has waited for the archive: see [logRead.pause].
type logRead struct {
	stored.LogHead
	chunks memoryChunks
	plain  bool // the log is a plain stream's, so it has no events
	*stored.View
	archiveAccess
}

// runRead gives access to a run and its records, as of one moment.
type runRead struct {
	logRead
	run *stored.Run // must not be changed
}

func (s *runRead) release() { s.Close() }

func (s *runRead) page(ctx context.Context, from event.Offset, maxRecords, maxBytes int, each eacher) (event.Page, error) {
	tail := s.run.Tail
	if from > tail {
		return event.Page{}, &event.OffsetOutOfRange{Offset: from, Tail: tail}
	}
	page := event.Page{Tail: tail, Ended: s.run.Ended()}
	err := each(ctx, from, func(r event.Record) bool {
		page.Records = append(page.Records, r)
		maxRecords--
		maxBytes -= len(r.Raw)
		return maxRecords > 0 && maxBytes > 0
	})
	return page, err
}

// each calls f with the log's records, beginning at offset from, until f returns false or the tail is reached. Step
// records come without their content. All reads for readers go through here, so no route has to hide them itself.
func (s *logRead) each(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	if s.plain {
		return s.eachWhole(ctx, from, f)
	}
	return s.eachWhole(ctx, from, hidingStepRecords(f))
}

// hidingStepRecords returns a function that gives f step records without their content.
func hidingStepRecords(f func(event.Record) bool) func(event.Record) bool {
	return func(r event.Record) bool {
		r.Raw = event.HideStepRecord(r.Raw)
		return f(r)
	}
}

// eachWhole is each with the content of step records.
func (s *logRead) eachWhole(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	next, more := from, true
	take := func(r event.Record) bool {
		next = r.Offset + 1
		more = f(r)
		return more
	}
	if stored := min(s.chunks.from(s.Tail), s.Tail); from < stored {
		err := s.eachLocal(ctx, from, stored, take)
		if errors.Is(err, errNotLocal) {
			err = s.eachArchived(ctx, next, stored, take)
		}
		if err != nil || !more {
			return err
		}
	}
	for more && next < s.Tail {
		c := s.chunks.at(next)
		if c == nil {
			break // reported below
		}
		for i, end := int(next-c.First), min(c.End(), s.Tail); next < end && more; i++ {
			r, n := stored.ReadRecord(c.Record(i))
			if n == 0 {
				return fmt.Errorf("%w: record %d of log %s in memory", stored.ErrDamaged, next, s.SID)
			}
			r.Offset = next
			take(r)
		}
	}
	if more && next != s.Tail {
		return fmt.Errorf("%w: log %s has %d records, %d can be read", stored.ErrDamaged, s.SID, s.Tail, next)
	}
	return nil
}

// each calls f with the run's records, beginning at offset from, until f returns false or the tail is reached. Framed
// events are unwrapped.
func (s *runRead) each(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	return s.logRead.each(ctx, from, s.unwrapping(f))
}

// eachWhole is each with the content of step records.
func (s *runRead) eachWhole(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	return s.logRead.eachWhole(ctx, from, s.unwrapping(f))
}

// unwrapping returns a function that gives f bare events.
func (s *runRead) unwrapping(f func(event.Record) bool) func(event.Record) bool {
	if !s.run.Framing.Records {
		return f
	}
	return func(r event.Record) bool {
		if _, bare, ok := event.Unwrap(r.Raw); ok {
			r.Raw = bare
		}
		return f(r)
	}
}

// record returns the record at offset, which must be below the tail. A framed event is unwrapped.
func (s *runRead) record(ctx context.Context, offset event.Offset) (rec event.Record, err error) {
	err = s.each(ctx, offset, func(r event.Record) bool {
		rec = r
		return false
	})
	return rec, err
}

// eacher iterates over a log's records, beginning at an offset, until f returns false or the tail is reached.
type eacher func(ctx context.Context, from event.Offset, f func(event.Record) bool) error
