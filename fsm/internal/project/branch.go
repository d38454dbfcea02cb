package project

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection"
)

// The projections of a branch. If a user regenerates the reply B in the thread A, B, the new run C follows A. The transcript of the
// thread then has A, B and C, but that of C's branch only A and C. branch_runs.go finds the runs of a branch.

// FoldBranch computes a projection of the branch that ends at a run; see [event.ScopeBranch]. Of that run it takes the
// events before offset at, or all if at is nil. The branch stops at a parent that is deleted, unknown or in another
// thread, and the result names this parent. All data is from one moment. The caller owns the fold.
func (rd *ProjectionReader) FoldBranch(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset) (projection.ThreadFold, error) {
	out, _, err := rd.foldBranch(ctx, id, kind, at)
	return out, err
}

// foldBranch is FoldBranch. It also reports whether the result may be cached: see [isCacheable].
func (rd *ProjectionReader) foldBranch(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset) (projection.ThreadFold, bool, error) {
	for tries := 0; ; tries++ {
		out, cacheable, err := rd.foldBranchOnce(ctx, id, kind, at)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return out, cacheable, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) foldBranchOnce(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset) (out projection.ThreadFold, cacheable bool, err error) {
	all, err := rd.readBranchCandidates(ctx, id)
	if err != nil {
		return out, false, err
	}
	defer closeAll(all)
	runs, missing := branchTo(all, id)
	// Leave out the other runs that are queued or were skipped.
	if runs = runsInHistory(runs, id); len(runs) == 0 {
		return out, false, state.ErrThreadChanged // the run was deleted a moment ago
	}
	to := runs[len(runs)-1].Run.Tail
	if at != nil {
		if *at > to {
			return out, false, &event.OffsetOutOfRange{Offset: *at, Tail: to}
		}
		to = *at
	}
	fold, err := rd.foldRuns(ctx, runs, kind, to)
	if err == nil && kind == projection.KindTools {
		err = rd.correctDenials(ctx, fold, all, runs, to)
	}
	out = projection.ThreadFold{Folds: []projection.Fold{fold}, Runs: threadRuns(runs), Missing: missing, Queued: queuedBefore(all, id)}
	out.Deleted, out.AfterDeleted = deletedOnBranch(all, runs, 0)
	out.Runs[len(runs)-1].Tail = to
	return out, isCacheable(all, runs), err
}

// readBranchCandidates opens the runs that can be on the branch of a run. The first run of a thread follows no other,
// unless it names a parent. For such a run, the thread is not searched, because each claim of a new thread comes here.
func (rd *ProjectionReader) readBranchCandidates(ctx context.Context, id event.RunID) ([]*state.RunRead, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return nil, err
	}
	if s.Run.Ordinal == 0 && s.Run.Parent == "" {
		return []*state.RunRead{s}, nil
	}
	thread := s.Run.Thread
	s.Close()
	return rd.readThread(ctx, thread)
}

// queuedBefore finds the oldest run that is still queued before head. It returns that run's position in the thread, counted from
// 1, or 0 if there is none. runs are those of one thread, in order of creation.
func queuedBefore(runs []*state.RunRead, head event.RunID) uint64 {
	// Turn order differs from that of creation: a retry goes before the runs that were queued behind its failed run.
	for _, s := range inTurnOrder(runs) {
		if s.Run.ID == head {
			break
		}
		if isQueued(s.Run) {
			return uint64(s.Run.Ordinal) + 1
		}
	}
	return 0
}

func threadRuns(runs []*state.RunRead) (out []projection.ThreadRun) {
	for _, s := range runs {
		out = append(out, projection.ThreadRun{
			RunID: s.Run.ID, Tail: s.Run.Tail, Ended: s.Run.Ended(), SID: event.SID(s.Run.SID), Chain: s.Run.Chain, Number: uint64(s.Run.Ordinal) + 1,
		})
	}
	return out
}
