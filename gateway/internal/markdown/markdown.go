package markdown

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// Reader is the part of a node's own state that a file needs. The caller owns the folds that it returns.
type Reader interface {
	Run(ctx context.Context, id event.RunID) (event.Run, error)
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Fold(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (projection.Fold, event.Offset, error)
	FoldBranch(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset) (projection.ThreadFold, error)
	FoldThread(ctx context.Context, id event.ThreadID, head event.RunID, kinds ...projection.Kind) (projection.ThreadFold, error)
	// NewestTurn returns the last run of a thread's newest branch, or "" if no run has had its turn.
	NewestTurn(ctx context.Context, thread event.ThreadID) (event.RunID, error)
	Interrupts(ctx context.Context, q event.InterruptQuery, visible func(event.ThreadID) bool) ([]event.ListedInterrupt, []string, error)
}

// OfRun returns the file of a run's events before an offset. calls are those of the same events.
func OfRun(ctx context.Context, r Reader, run *event.Run, offset event.Offset, calls *projection.RelatedCalls) ([]byte, error) {
	transcript, _, err := r.Fold(ctx, run.RunID, projection.KindTranscript, &offset, event.ScopeRun)
	if err != nil {
		return nil, err
	}
	pending, err := pendingInterrupts(ctx, r, run.ThreadID)
	if err != nil {
		return nil, err
	}
	c := export.Conversation{Kind: "Run", ID: string(run.RunID), Messages: projection.History(transcript), Calls: calls.CallStates(transcript, pending)}
	if offset == run.Tail && isUnfinished(run) {
		ended, err := r.Run(ctx, run.RunID)
		if err != nil {
			return nil, err
		}
		c.Unfinished = map[int][]event.Run{len(c.Messages): {ended}}
	}
	return export.Markdown(c), nil
}

// OfThread returns the file of the branch that ends at head, which must be a run of the thread. Without a head, it is the newest
// branch.
func OfThread(ctx context.Context, r Reader, thread event.ThreadID, head event.RunID) ([]byte, error) {
	branch, err := readBranch(ctx, r, thread, head)
	if err != nil {
		return nil, err
	}
	pending, err := pendingInterrupts(ctx, r, thread)
	if err != nil {
		return nil, err
	}
	transcript, tools := branch.Folds[0], branch.Folds[1]
	c := export.Conversation{
		Kind: "Thread", ID: string(thread), Messages: projection.History(transcript), Calls: projection.CallStates(transcript, tools, pending),
		Missing: branch.Missing, Deleted: branch.Deleted,
	}
	if c.Unfinished, err = unfinishedTurns(ctx, r, &branch); err != nil {
		return nil, err
	}
	return export.Markdown(c), nil
}

// readBranch returns the transcript and the tool history of a branch. If the newest branch lacks its beginning, it returns those of
// the whole thread.
func readBranch(ctx context.Context, r Reader, thread event.ThreadID, head event.RunID) (branch projection.ThreadFold, err error) {
	last := head
	if last == "" {
		if last, err = r.NewestTurn(ctx, thread); err != nil {
			return branch, err
		}
	}
	if last != "" {
		if branch, err = r.FoldBranch(ctx, last, projection.KindTranscript, nil); err != nil {
			return branch, err
		}
	}
	if head == "" && (last == "" || branch.Missing != "") {
		return r.FoldThread(ctx, thread, "", projection.KindTranscript, projection.KindTools)
	}
	tools, err := r.FoldBranch(ctx, last, projection.KindTools, &branch.Runs[len(branch.Runs)-1].Tail)
	branch.Folds = append(branch.Folds, tools.Folds...)
	return branch, err
}

// unfinishedTurns returns [export.Conversation.Unfinished]. A run that a retry on the branch continues is left out.
func unfinishedTurns(ctx context.Context, r Reader, branch *projection.ThreadFold) (map[int][]event.Run, error) {
	turns, retried := make(map[int][]event.Run), make(map[event.RunID]bool)
	for i, end := range slices.Backward(projection.TurnEnds(branch)) {
		run, err := r.RunHead(ctx, branch.Runs[i].RunID)
		if err != nil {
			return nil, err
		}
		if retried[run.RetryOf] = true; !branch.Runs[i].Ended || !isUnfinished(&run) || retried[run.RunID] {
			continue
		}
		if run, err = r.Run(ctx, run.RunID); err != nil { // with its error
			return nil, err
		}
		turns[end] = slices.Insert(turns[end], 0, run)
	}
	return turns, nil
}

func isUnfinished(run *event.Run) bool {
	return run.Status == event.StatusFailed || run.Status == event.StatusLost || run.Status == event.StatusCancelled
}

func pendingInterrupts(ctx context.Context, r Reader, thread event.ThreadID) (pending []event.Interrupt, err error) {
	for q := (event.InterruptQuery{ThreadID: thread}); ; {
		page, cursors, err := r.Interrupts(ctx, q, func(event.ThreadID) bool { return true })
		if err != nil || len(page) == 0 {
			return pending, err
		}
		for _, i := range page {
			pending = append(pending, event.Interrupt{InterruptID: i.InterruptID, RunID: i.RunID})
		}
		q.Cursor = cursors[len(cursors)-1]
	}
}
