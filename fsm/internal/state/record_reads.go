package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// LogRead gives access to the records of a run or a plain stream, as of one moment. A plain stream is a log of arbitrary messages
// that belongs to no run. The newest records are in memory (Chunks). The older ones are in Badger (View), or only in the archive.
// Records that are deleted later can still be read, unless the read has waited for the archive: see [LogRead.Pause].
type LogRead struct {
	stored.LogHead
	Chunks MemoryChunks
	plain  bool // the log is a plain stream's, so it has no events
	*stored.View
	ArchiveAccess
}

// RunRead gives access to a run and its records, as of one moment.
type RunRead struct {
	LogRead
	Run *stored.Run // must not be changed
}

// Each calls f with the log's records, beginning at offset from, until f returns false or the tail is reached. Step records, in
// which a host stores the results of steps, come without their content, because readers must not see it. All reads for readers
// go through here, so no route has to hide it itself.
func (s *LogRead) Each(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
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

// eachWhole is Each with the content of step records.
func (s *LogRead) eachWhole(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	next, more := from, true
	take := func(r event.Record) bool {
		next = r.Offset + 1
		more = f(r)
		return more
	}
	// First read the records that are not in memory: from Badger, or else from the archive.
	if firstInMemory := min(s.Chunks.from(s.Tail), s.Tail); from < firstInMemory {
		err := s.eachLocal(ctx, from, firstInMemory, take)
		if errors.Is(err, errNotLocal) {
			err = s.eachArchived(ctx, next, firstInMemory, take)
		}
		if err != nil || !more {
			return err
		}
	}
	// Then read those in memory, chunk by chunk.
	for more && next < s.Tail {
		c := s.Chunks.at(next)
		if c == nil {
			break // reported below
		}
		for i, end := int(next-c.First), min(c.End(), s.Tail); next < end && more; i++ {
			// n is the size of the record in bytes, or 0 if it does not decode.
			r, n := stored.ReadRecord(c.Record(i))
			if n == 0 {
				return fmt.Errorf("%w: record %d of log %s in memory", stored.ErrDamaged, next, s.SID)
			}
			if err := memory.Reserve(ctx, memory.Need{Bytes: int64(n)}); err != nil { // for the copies in a response
				return err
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

// Each calls f with the run's records, beginning at offset from, until f returns false or the tail is reached. Framed
// events are unwrapped.
func (s *RunRead) Each(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	return s.LogRead.Each(ctx, from, s.Unwrapping(f))
}

// EachWhole is Each with the content of step records.
func (s *RunRead) EachWhole(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	return s.LogRead.eachWhole(ctx, from, s.Unwrapping(f))
}

// Unwrapping returns a function that gives f bare events. A run that was written through Durable Streams can be "framed": each
// of its events is wrapped in a numbered record.
func (s *RunRead) Unwrapping(f func(event.Record) bool) func(event.Record) bool {
	if !s.Run.Framing.Records {
		return f
	}
	return func(r event.Record) bool {
		if _, bare, ok := event.Unwrap(r.Raw); ok {
			r.Raw = bare
		}
		return f(r)
	}
}

// Record returns the record at offset, which must be below the tail. A framed event is unwrapped.
func (s *RunRead) Record(ctx context.Context, offset event.Offset) (rec event.Record, err error) {
	err = s.Each(ctx, offset, func(r event.Record) bool {
		rec = r
		return false
	})
	return rec, err
}
