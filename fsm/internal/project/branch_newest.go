package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection"
)

// NewestBranch returns the transcript of the branch that ends at a cursor of a thread. It is nil if that branch has all
// runs up to there, so that it does not differ from the thread's transcript. It is also nil if the beginning of the branch is
// missing. The caller owns the fold.
func (rd *ProjectionReader) NewestBranch(ctx context.Context, thread event.ThreadID, end event.ThreadCursor) (projection.Fold, error) {
	// The ordinal of a cursor also contains an era. Position leaves only the position in the thread.
	end.Ordinal = end.Ordinal.Position()
	for tries := 0; ; tries++ {
		fold, err := rd.newestBranchOnce(ctx, thread, end)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return fold, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) newestBranchOnce(ctx context.Context, thread event.ThreadID, end event.ThreadCursor) (projection.Fold, error) {
	all, err := rd.readThread(ctx, thread)
	if err != nil {
		return nil, err
	}
	defer closeAll(all)
	isAfterEnd := func(s *state.RunRead) bool { return s.Run.Ordinal > end.Ordinal }
	// history has the runs of all branches up to the cursor, without queued and skipped ones. Its last run ends the newest branch.
	history := slices.DeleteFunc(inTurnOrder(runsInHistory(all, "")), isAfterEnd)
	if len(history) == 0 {
		return nil, nil
	}
	last := history[len(history)-1].Run
	branch, missing := branchTo(all, last.ID)
	if missing != "" {
		return nil, nil
	}
	branch = slices.DeleteFunc(runsInHistory(branch, ""), isAfterEnd)
	if isWholeThread := len(branch) == len(history) && slices.IsSortedFunc(branch, byCreation); isWholeThread {
		return nil, nil
	}
	to := last.Tail
	if last.Ordinal == end.Ordinal {
		to = min(to, end.Offset)
	}
	return rd.foldRuns(ctx, branch, projection.KindTranscript, to)
}

// NewestTurn returns the last run of a thread's newest branch, or "" if no run has had its turn.
func (rd *ProjectionReader) NewestTurn(ctx context.Context, thread event.ThreadID) (event.RunID, error) {
	for tries := 0; ; tries++ {
		all, err := rd.readThread(ctx, thread)
		if errors.Is(err, state.ErrThreadChanged) && tries < state.MaxThreadTries {
			continue
		}
		closeAll(all)
		if turns := inTurnOrder(runsInHistory(all, "")); len(turns) > 0 {
			return turns[len(turns)-1].Run.ID, nil
		}
		return "", rd.state.StopIfDamaged(err)
	}
}
