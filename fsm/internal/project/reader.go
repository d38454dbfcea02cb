package project

import (
	"context"
	"errors"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection"
)

// ProjectionReader computes projections of runs and threads. It continues from checkpoints that earlier reads left.
// Each result shows this node's state at one moment, which can be behind the committed state. It can be called from any
// goroutine.
type ProjectionReader struct {
	state       *state.State
	cache       *Cache
	checkpoints *checkpoints
}

// NewProjectionReader returns a reader of the projections of s. It leaves at least checkpointBytes of records between two
// checkpoints, and counts the checkpoints in written.
func NewProjectionReader(s *state.State, cache *Cache, checkpointBytes int, written prometheus.Counter, log *slog.Logger) ProjectionReader {
	return ProjectionReader{s, cache, &checkpoints{every: checkpointBytes, tasks: s.Tasks, log: log, written: written}}
}

// Project computes a projection from a run's events before offset at, or from all events if at is nil. It returns the
// projection's JSON and the number of the run's events in it. scope says which earlier runs it processes first: none, those of
// the thread, or those of the run's branch. The cost depends on the events between the nearest checkpoint and at, not on the
// events before that.
func (rd *ProjectionReader) Project(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) ([]byte, event.Offset, error) {
	fold, offset, err := rd.Fold(ctx, id, kind, at, scope)
	if err != nil {
		return nil, 0, err
	}
	return fold.AppendJSON(nil), offset, nil
}

// Fold is [ProjectionReader.Project] without the conversion to JSON. The caller owns the fold.
func (rd *ProjectionReader) Fold(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (projection.Fold, event.Offset, error) {
	if scope == event.ScopeBranch {
		branch, err := rd.FoldBranch(ctx, id, kind, at)
		if err != nil {
			return nil, 0, err
		}
		return branch.Folds[0], branch.Runs[len(branch.Runs)-1].Tail, nil
	}
	// If a run was deleted or a flush ended during the read, the read begins again.
	for tries := 0; ; tries++ {
		fold, offset, err := rd.foldOnce(ctx, id, kind, at, scope)
		if err == nil || !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return fold, offset, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) foldOnce(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (projection.Fold, event.Offset, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return nil, 0, err
	}
	defer s.Close()
	to := s.Run.Tail
	if at != nil {
		if *at > to {
			return nil, 0, &event.OffsetOutOfRange{Offset: *at, Tail: to}
		}
		to = *at
	}
	if scope == event.ScopeRun {
		fold, err := rd.foldRun(ctx, s, kind, to)
		return fold, to, err
	}
	// The scope is the thread: its earlier runs come first, without those that are queued or were skipped.
	before, err := rd.threadBefore(ctx, s)
	if err != nil {
		return nil, 0, err
	}
	defer closeAll(before)
	runs := append(runsInHistory(before, ""), s) // "": it keeps no queued or skipped run as an exception
	// A read that waits for the archive gives up its view of Badger meanwhile. The other reads then give up theirs, too.
	state.PauseTogether(runs...)
	fold, err := rd.foldRuns(ctx, runs, kind, to)
	return fold, to, err
}

// foldRun processes one run's records before offset to, from the nearest checkpoint on. If this is far, it writes new
// checkpoints.
func (rd *ProjectionReader) foldRun(ctx context.Context, s *state.RunRead, kind projection.Kind, to event.Offset) (projection.Fold, error) {
	// Wait until the memory budget has room for the fold.
	if err := reserveFold(ctx, kind, to, s); err != nil {
		return nil, err
	}
	fold, from := rd.checkpoints.nearest(s, kind, to)
	if from == to {
		return fold, nil
	}
	if from == 0 {
		projection.NumberRun(fold, uint64(s.Run.Ordinal)+1) // its number in the thread
	}
	sinceCheckpoint := 0
	err := eachRecord(ctx, s, kind, from, func(r event.Record) bool {
		if r.Offset >= to {
			return false
		}
		fold.Apply(r)
		sinceCheckpoint += len(r.Raw)
		// A checkpoint is worth writing only if it is much smaller than the records that it saves. A fold that mostly copies
		// its events, such as large tool results, is no faster to read than those events.
		if sinceCheckpoint >= max(rd.checkpoints.every, 2*fold.Size()) {
			rd.checkpoints.offer(s, kind, r.Offset+1, fold)
			sinceCheckpoint = 0
		}
		return r.Offset+1 < to
	})
	return fold, err
}

// eachRecord reads the records that a projection needs. Only the tool history gets the content of step records, for the durations
// of tools.
func eachRecord(ctx context.Context, s *state.RunRead, kind projection.Kind, from event.Offset, f func(event.Record) bool) error {
	if kind == projection.KindTools {
		return s.EachWhole(ctx, from, f)
	}
	return s.Each(ctx, from, f)
}
