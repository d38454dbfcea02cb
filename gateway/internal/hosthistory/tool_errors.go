package hosthistory

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// BranchRecords is the part of a node's own state that has branches and their step records.
type BranchRecords interface {
	Branches
	// StepRecords reads at most maxRecords step records with their content, from the offset from on.
	StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (reads.StepRecordPage, error)
}

// ToolErrors returns the originals of the errors that the results of a branch hide, as JSON strings, by the id of their call. The
// branch ends at an offset of a run, or at its tail if at is nil. The originals are in step records, so those of runs that the
// caller may not write are left out.
func ToolErrors(ctx context.Context, runs BranchRecords, id event.RunID, at *event.Offset) (map[string]json.RawMessage, error) {
	branch, err := runs.FoldBranch(ctx, id, projection.KindTools, at)
	if err != nil {
		return nil, err
	}
	originals := map[string]json.RawMessage{}
	held := int64(branch.Folds[0].Size())
	for _, hidden := range projection.HiddenErrors(branch.Folds[0]) {
		original, err := originalOf(ctx, runs, hidden)
		if err != nil {
			return nil, err
		}
		if original == nil {
			continue
		}
		originals[hidden.ToolCallID] = original
		held += int64(len(original))
		if err := memory.Reserve(ctx, memory.Need{Bytes: held, Remote: true}); err != nil {
			return nil, err
		}
	}
	return originals, nil
}

// originalOf returns nil if the log has no original, or if the caller may not read it.
func originalOf(ctx context.Context, runs BranchRecords, hidden projection.HiddenError) (json.RawMessage, error) {
	if err := access.Of(ctx).EarlierRun(ctx, hidden.RunID); err != nil {
		if access.Hidden(err) {
			return nil, nil
		}
		return nil, err
	}
	page, err := runs.StepRecords(ctx, hidden.RunID, hidden.Offset+1, 1, memory.SmallBytes)
	switch {
	case errors.Is(err, event.ErrRunDeleted), errors.Is(err, event.ErrRunNotFound):
		return nil, nil
	case err != nil || len(page.Records) == 0 || page.Records[0].Offset != hidden.Offset+1:
		return nil, err
	}
	return projection.OriginalError(page.Records[0].Raw), nil
}
