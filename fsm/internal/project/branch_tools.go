package project

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/projection"
)

// Run A asks for the approval of a refund. B approves it, pays, and fails. C denies the reopened interrupt, and names A as its
// parent. The branch of C lacks B, but a payment is not undone by leaving its branch.

// correctDenials gives the denied calls in the tool history of a branch what earlier runs of other branches have done with them.
// all are the runs of the thread, and the history ends at the offset to of the branch's last run.
func (rd *ProjectionReader) correctDenials(ctx context.Context, tools projection.Fold, all, branch []*state.RunRead, to event.Offset) error {
	head := branch[len(branch)-1]
	thread := runsInHistory(all[:slices.Index(all, head)+1], head.Run.ID)
	if countResuming(thread) <= countResuming(branch) || !projection.HasDeniedCall(tools) {
		return nil
	}
	ofThread, err := rd.foldRuns(ctx, thread, projection.KindTools, to)
	if err == nil {
		projection.CorrectDenials(tools, ofThread)
	}
	return err
}

func countResuming(runs []*state.RunRead) (n int) {
	for _, s := range runs {
		if s.Run.Resumes > 0 {
			n++
		}
	}
	return n
}
