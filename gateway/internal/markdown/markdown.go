package markdown

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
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
	Thread(ctx context.Context, id event.ThreadID, q reads.ThreadQuery) (reads.ThreadView, error)
	Interrupts(ctx context.Context, q event.InterruptQuery, visible func(event.ThreadID) bool) ([]event.ListedInterrupt, []string, error)
}

// OfRun returns the file of a run's events before an offset. calls are those of the same events. The file has the run's interrupts
// only if the caller may read its thread, because other runs have the decisions.
func OfRun(ctx context.Context, r Reader, run *event.Run, offset event.Offset, calls *projection.RelatedCalls, mayReadThread bool) ([]byte, error) {
	transcript, _, err := r.Fold(ctx, run.RunID, projection.KindTranscript, &offset, event.ScopeRun)
	if err != nil {
		return nil, err
	}
	states, err := callStates(ctx, r, run.ThreadID, func(pending []event.Interrupt) map[string]export.CallState {
		return calls.CallStates(transcript, pending)
	})
	if err != nil {
		return nil, err
	}
	c := export.Conversation{Kind: "Run", ID: string(run.RunID), Messages: projection.History(transcript), Calls: states}
	if offset == run.Tail && (isUnfinished(run) || run.Status == event.StatusWaiting && mayReadThread) {
		end, err := (&endReader{Reader: r}).read(ctx, run)
		if err != nil {
			return nil, err
		}
		c.Ends = map[int][]export.TurnEnd{len(c.Messages): {end}}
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
	transcript, tools := branch.Folds[0], branch.Folds[1]
	states, err := callStates(ctx, r, thread, func(pending []event.Interrupt) map[string]export.CallState {
		return projection.CallStates(transcript, tools, pending)
	})
	if err != nil {
		return nil, err
	}
	c := export.Conversation{
		Kind: "Thread", ID: string(thread), Messages: projection.History(transcript), Calls: states,
		Missing: branch.Missing, Deleted: branch.Deleted,
	}
	if c.Ends, err = turnEnds(ctx, r, &branch); err != nil {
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

// turnEnds returns [export.Conversation.Ends]. A run that a retry on the branch continues is left out.
func turnEnds(ctx context.Context, r Reader, branch *projection.ThreadFold) (map[int][]export.TurnEnd, error) {
	ends, retried, reader := make(map[int][]export.TurnEnd), make(map[event.RunID]bool), endReader{Reader: r}
	for i, at := range slices.Backward(projection.TurnEnds(branch)) {
		run, err := r.RunHead(ctx, branch.Runs[i].RunID)
		if err != nil {
			return nil, err
		}
		retried[run.RetryOf] = true
		if isShown := isUnfinished(&run) || run.Status == event.StatusWaiting; !isShown || !branch.Runs[i].Ended || retried[run.RunID] {
			continue
		}
		end, err := reader.read(ctx, &run)
		if err != nil {
			return nil, err
		}
		ends[at] = slices.Insert(ends[at], 0, end)
	}
	return ends, nil
}

// endReader reads the ends of the runs of one thread.
type endReader struct {
	Reader
	interrupts map[event.RunID][]event.Interrupt // nil until a run needs them
}

// read adds to the head of a run its error or its interrupts.
func (r *endReader) read(ctx context.Context, head *event.Run) (export.TurnEnd, error) {
	if head.Status != event.StatusWaiting {
		run, err := r.Run(ctx, head.RunID)
		return export.TurnEnd{Run: run}, err
	}
	if r.interrupts == nil {
		thread, err := r.Thread(ctx, head.ThreadID, reads.ThreadQuery{Limit: 1})
		if err != nil {
			return export.TurnEnd{}, err
		}
		r.interrupts = make(map[event.RunID][]event.Interrupt)
		for _, i := range thread.Interrupts {
			r.interrupts[i.RunID] = append(r.interrupts[i.RunID], i)
		}
	}
	return export.TurnEnd{Run: *head, Interrupts: r.interrupts[head.RunID]}, nil
}

func isUnfinished(run *event.Run) bool {
	return run.Status == event.StatusFailed || run.Status == event.StatusLost || run.Status == event.StatusCancelled
}

// callStates returns the result of statesWith for the pending interrupts of a thread. These only say whether a waiting call is
// closed, so they are not read if no call waits.
func callStates(ctx context.Context, r Reader, thread event.ThreadID, statesWith func([]event.Interrupt) map[string]export.CallState) (map[string]export.CallState, error) {
	states := statesWith(nil)
	for _, state := range states {
		if state.Outcome == event.CallWaiting {
			pending, err := pendingInterrupts(ctx, r, thread)
			return statesWith(pending), err
		}
	}
	return states, nil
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
