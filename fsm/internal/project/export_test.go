//go:build e2e

package project

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection"
)

// The tests need a machine, which imports this package. So they are outside of it, and get its private parts here.

const RunFoldCost = runFoldCost

var CloseAll = closeAll

func (rd *ProjectionReader) ReadThread(ctx context.Context, id event.ThreadID) ([]*state.RunRead, error) {
	return rd.readThread(ctx, id)
}

func (rd *ProjectionReader) FoldRuns(ctx context.Context, runs []*state.RunRead, kind projection.Kind, to event.Offset) (projection.Fold, error) {
	return rd.foldRuns(ctx, runs, kind, to)
}

func (rd *ProjectionReader) FoldThreadTo(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (projection.Fold, bool, error) {
	return rd.foldThreadTo(ctx, id, before)
}

// OfferCheckpointsTo replaces the flusher's queue.
func (rd *ProjectionReader) OfferCheckpointsTo(queue state.Tasks) { rd.checkpoints.tasks = queue }

// NearestCheckpoint returns the run and the offset at which a fold of all runs would continue, and the fold up to there.
func (rd *ProjectionReader) NearestCheckpoint(runs []*state.RunRead, kind projection.Kind) (int, event.Offset, projection.Fold) {
	f := threadFolder{checkpoints: rd.checkpoints, runs: runs, kind: kind}
	f.addPrefixes()
	i, from := f.restoreNearest(runs[len(runs)-1].Run.Tail)
	return i, from, f.fold
}

// LeaveCheckpoint does what a reader of the transcript does when it has come far, up to an offset of runs[i].
func (rd *ProjectionReader) LeaveCheckpoint(runs []*state.RunRead, i int, at event.Offset) {
	f := threadFolder{checkpoints: rd.checkpoints, runs: runs, kind: projection.KindTranscript, sinceCheckpoint: 1 << 20}
	f.fold = projection.New(f.kind)
	f.addPrefixes()
	f.checkpoint(i, at)
}
