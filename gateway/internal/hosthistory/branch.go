package hosthistory

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// Branches is the part of a node's own state that computes branches. A branch is the conversation that leads to a run: the run
// and the chain of its parents in the thread.
type Branches interface {
	// BranchTranscript returns the branch that ends at an offset of a run. The caller must not change it, and calls release
	// when it has read it.
	BranchTranscript(ctx context.Context, id event.RunID, at event.Offset) (branch projection.ThreadFold, release func(), err error)
	// FoldBranch computes a projection of that branch. The caller owns it.
	FoldBranch(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset) (projection.ThreadFold, error)
}

// Kind returns the kind of transcript that the hosts of a run get. [event.LevelSnapshotOrder] has changed the order in which a
// transcript merges a MESSAGES_SNAPSHOT. A run that began before the cluster had this level keeps the old order as long as a
// host or a retry can continue it. A failed run can be retried, so it does not count as over.
func Kind(roster *event.Roster, run *event.Run) projection.Kind {
	isOver := run.Status == event.StatusCompleted || run.Status == event.StatusCancelled
	if isOver || roster.HadSnapshotOrder(run.StartedAt) {
		return projection.KindTranscript
	}
	return projection.KindLevel15Transcript
}

// Branch returns the transcript of a branch, in the kind that [Kind] has chosen. Only the current kind is shared between callers.
func Branch(ctx context.Context, branches Branches, id event.RunID, at event.Offset, kind projection.Kind) (branch projection.ThreadFold, release func(), err error) {
	if kind == projection.KindTranscript {
		return branches.BranchTranscript(ctx, id, at)
	}
	branch, err = branches.FoldBranch(ctx, id, kind, &at)
	return branch, func() {}, err
}
