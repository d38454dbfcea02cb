package hosthistory

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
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

// Heads is the part of a node's own state that has runs.
type Heads interface {
	// RunHead returns a run without the values from its terminal event.
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
}

// Rules says by which version of the rules the hosts of a run get its history. All of them must get the same, also after an
// upgrade, because the names of their steps can depend on it.
type Rules struct {
	// Kind is that of the transcript.
	Kind projection.Kind
	// NamesWaitingCalls is [prompt.Packing.NamesWaitingCalls].
	NamesWaitingCalls bool
}

// RulesOf returns the rules for a run. [command.LevelSnapshotOrder] has changed the order in which a transcript merges a
// MESSAGES_SNAPSHOT, and [command.LevelOutcomes] and [command.LevelSafeDefaults] the rules for reused ids. A run that began before the
// cluster had such a level keeps the old transcript as long as a host or a retry can continue it. A failed run can be retried, so it
// does not count as over.
func RulesOf(ctx context.Context, heads Heads, roster *command.Roster, run *event.Run) (Rules, error) {
	began := run.StartedAt
	wasUpgraded := roster.OutcomesAt != 0 || roster.SafeDefaultsAt != 0
	if run.FirstRunID != "" && wasUpgraded { // a retry continues the steps of its first run
		first, err := heads.RunHead(ctx, run.FirstRunID)
		switch {
		case err == nil:
			began = first.StartedAt
		case !errors.Is(err, event.ErrRunDeleted) && !errors.Is(err, event.ErrRunNotFound):
			return Rules{}, err
		}
	}
	rules := Rules{Kind: projection.KindTranscript, NamesWaitingCalls: roster.HadOutcomes(began)}
	switch isOver := run.Status == event.StatusCompleted || run.Status == event.StatusCancelled; {
	case isOver:
	case !roster.HadSnapshotOrder(run.StartedAt):
		rules.Kind = projection.KindLevel15Transcript
	default:
		rules.Kind = projection.KindOfIDs(roster, began)
	}
	return rules, nil
}

// Branch returns the transcript of a branch, in the kind that [RulesOf] has chosen. Only the current kind is shared between
// callers. It is cached, so it also stands in for those of the levels 17 and 18 where they are equal.
func Branch(ctx context.Context, branches Branches, id event.RunID, at event.Offset, kind projection.Kind) (branch projection.ThreadFold, release func(), err error) {
	if kind != projection.KindLevel15Transcript {
		branch, release, err = branches.BranchTranscript(ctx, id, at)
		if err != nil || projection.EqualsOlder(branch.Folds[0], kind) {
			return branch, release, err
		}
		release()
	}
	branch, err = branches.FoldBranch(ctx, id, kind, &at)
	return branch, func() {}, err
}
