package runs

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// A reader of one run, or of the newest turns, needs only a few calls of a thread's tool history. This file selects them, so that
// the response does not grow with the thread.

// appendRelatedCalls appends the field relatedCalls. own is the tool history of the run alone.
func (api *API) appendRelatedCalls(ctx context.Context, dst []byte, read *projectionRead, own projection.Fold) ([]byte, error) {
	related := projection.NewRelatedCalls(read.id, own)
	if err := selectRelatedCalls(ctx, api.Reader, related, read); err != nil {
		return nil, err
	}
	return related.AppendJSON(append(dst, `,"relatedCalls":`...), read.part.brief), nil
}

// selectRelatedCalls gives related the calls of other runs. A branch or a thread costs the node as much as all its runs, so they
// are read only if the run can share a call with another one.
func selectRelatedCalls(ctx context.Context, reader Reader, related *projection.RelatedCalls, read *projectionRead) error {
	selectFrom := func(all projection.ThreadFold, err error) error {
		if err != nil {
			return err
		}
		if isImported(read.run) {
			projection.ShowRecorded(all.Folds[0])
		}
		related.Select(all.Folds[0])
		return nil
	}
	if related.NeedsEarlierRuns() {
		if err := selectFrom(reader.FoldBranch(ctx, read.id, projection.KindTools, &read.offset)); err != nil {
			return err
		}
	}
	if !read.hasOffset && read.run.Ended && !read.run.Skipped && related.NeedsLaterRuns() {
		return selectFrom(reader.FoldThread(ctx, read.run.ThreadID, "", projection.KindTools))
	}
	return nil
}

// appendCallsFrom appends the calls of a branch that the run part.fromRun or a later one has made or continued.
func (part selection) appendCallsFrom(dst []byte, branch *projection.ThreadFold) ([]byte, error) {
	from := slices.IndexFunc(branch.Runs, func(r projection.ThreadRun) bool { return r.RunID == part.fromRun })
	if from < 0 {
		return nil, response.Invalid("query", "fromRun", "is not a run of this branch")
	}
	var runs []event.RunID
	for _, r := range branch.Runs[from:] {
		runs = append(runs, r.RunID)
	}
	return projection.CallSelection{Brief: part.brief, Runs: runs}.Append(dst, branch.Folds[0]), nil
}
