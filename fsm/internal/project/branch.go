package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A thread branches when a user edits a message or regenerates a reply. This file finds the branch of a run, which is
// the runs that lead to it, and computes the projections of that branch. The last run of a branch is its head.
//
// A run follows the parent that it names. A run without a parent follows the run before it, and a run that is its own parent
// begins a branch. A run is Unheard if it is queued or was skipped: no agent has seen its messages, so it is in no history.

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
	runs, missing := chainTo(all, id, true)
	// Leave out the Unheard runs, except the one that was asked for.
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
	out = projection.ThreadFold{Folds: []projection.Fold{fold}, Runs: threadRuns(runs), Missing: missing, Queued: queuedBefore(all, id)}
	out.Runs[len(runs)-1].Tail = to
	return out, isCacheable(all, runs), err
}

// queuedBefore finds the oldest run that is still queued before head. It returns that run's position in the thread, counted from
// 1, or 0 if there is none. runs are those of one thread, in order of creation.
func queuedBefore(runs []*state.RunRead, head event.RunID) uint64 {
	for _, s := range inTurnOrder(runs) {
		if s.Run.ID == head {
			break
		}
		if s.Run.Dispatch.Unheard() && !s.Run.Ended() {
			return uint64(s.Run.Ordinal) + 1
		}
	}
	return 0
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

// chainTo returns the runs that lead to head, the oldest first. It returns none if head is not among runs, which must
// be those of one thread in order of creation. If branch is false, the chain follows only the parents that runs name. If it is
// true, all rules at the top of this file apply. missing is the parent at which the chain stopped early.
func chainTo(runs []*state.RunRead, head event.RunID, branch bool) (chain []*state.RunRead, missing event.RunID) {
	if branch {
		runs = inTurnOrder(runs)
	}
	indexOf := make(map[event.RunID]int, len(runs))
	for i, s := range runs {
		indexOf[s.Run.ID] = i
	}
	for id := head; id != ""; {
		i, found := indexOf[id]
		if !found {
			missing = id // also if the parents form a circle
			break
		}
		delete(indexOf, id)
		chain = append(chain, runs[i])
		if id = runs[i].Run.Parent; branch {
			id = predecessor(runs, i)
		}
	}
	slices.Reverse(chain)
	return chain, missing
}

// inTurnOrder returns the runs of a thread in the order of the conversation. That is the order of creation, except that each
// retry comes directly after the failed run that it continues. For example, A fails while B is queued, and then R retries A.
// The order is A, R, B, so that B follows the retry.
//
// A user can force a retry although the thread has later runs, if these have ended without any work. They are then "passed", and
// are not on the retry's branch. For example, A fails, P is cancelled at once, and R retries A. The order is A, P, R, so that no
// later run follows P. inTurnOrder does not change its argument.
func inTurnOrder(runs []*state.RunRead) []*state.RunRead {
	ordered := make([]*state.RunRead, 0, len(runs))
	for _, s := range runs {
		at := len(ordered)
		if s.Run.RetryOf() != "" {
			at = indexOfRetry(ordered, s.Run)
		}
		// Move the passed runs from behind the retry's position to before it, and keep their order.
		for i := at; i < len(ordered); i++ {
			if later := ordered[i]; later.Run.Dispatch.Passed() {
				copy(ordered[at+1:], ordered[at:i])
				ordered[at] = later
				at++
			}
		}
		ordered = slices.Insert(ordered, at, s)
	}
	return ordered
}

// indexOfRetry returns the index at which a retry belongs among the older runs of its thread: directly after the failed run. If
// that run is deleted, the retry still comes before the runs that have waited for it. Otherwise the branch of the next turn would
// lack them.
func indexOfRetry(older []*state.RunRead, retry *stored.Run) int {
	for i, s := range slices.Backward(older) {
		if retry.Retries(s.Run) {
			return i + 1
		}
	}
	// The failed run is deleted, so its position must be estimated. Go back from the newest run:
	//   - A run that was open when the retry began has waited for it, unless it is a retry too. The retry moves before it.
	//   - Any other run that only has a user's message, and never had a host, decides nothing. The search goes on.
	//   - Any other run ends the search.
	at := len(older)
	for i, s := range slices.Backward(older) {
		wasOpen := !s.Run.Ended() || s.Run.EndedAt > retry.StartedAt
		if wasOpen && s.Run.RetryOf() == "" {
			at = i
		} else if !state.IsUnclaimedMessage(s.Run) {
			break
		}
	}
	return at
}

// predecessor returns the run that runs[i] follows on its branch. It is empty if the branch begins there. The runs are
// [inTurnOrder].
func predecessor(runs []*state.RunRead, i int) event.RunID {
	switch r := runs[i].Run; {
	// The run is its own parent, so it begins the branch.
	case r.Parent == r.ID:
		return ""
	case r.Parent != "":
		return r.Parent
	}
	// Without a parent, the run follows the nearest earlier run that is in the history.
	for _, before := range slices.Backward(runs[:i]) {
		if !before.Run.Dispatch.Unheard() { // it is neither queued nor skipped
			return before.Run.ID
		}
	}
	return ""
}

func threadRuns(runs []*state.RunRead) (out []projection.ThreadRun) {
	for _, s := range runs {
		out = append(out, projection.ThreadRun{
			RunID: s.Run.ID, Tail: s.Run.Tail, Ended: s.Run.Ended(), SID: event.SID(s.Run.SID), Chain: s.Run.Chain, Number: uint64(s.Run.Ordinal) + 1,
		})
	}
	return out
}

func byCreation(a, b *state.RunRead) int { return slices.Compare(a.Run.SID[:], b.Run.SID[:]) }

// NewestBranch returns the transcript of the branch that ends at a cursor of a thread. It is nil if that branch has all
// runs up to there, so that it does not differ from the thread's transcript. It is also nil if the beginning of the branch is
// missing. The caller owns the fold.
func (rd *ProjectionReader) NewestBranch(ctx context.Context, thread event.ThreadID, end event.ThreadCursor) (projection.Fold, error) {
	// The ordinal of a cursor also contains an era. Place leaves only the position in the thread.
	end.Ordinal = end.Ordinal.Place()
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
	// history has the runs of all branches up to the cursor, without the Unheard ones. Its last run ends the newest branch.
	history := slices.DeleteFunc(inTurnOrder(runsInHistory(all, "")), func(s *state.RunRead) bool { return s.Run.Ordinal > end.Ordinal })
	if len(history) == 0 {
		return nil, nil
	}
	last := history[len(history)-1].Run
	runs, missing := chainTo(all, last.ID, true)
	runs = slices.DeleteFunc(runsInHistory(runs, ""), func(s *state.RunRead) bool { return s.Run.Ordinal > end.Ordinal })
	// Either a parent is missing, or the branch is the whole history in its order of creation.
	if missing != "" || len(runs) == len(history) && slices.IsSortedFunc(runs, byCreation) {
		return nil, nil
	}
	to := last.Tail
	if last.Ordinal == end.Ordinal {
		to = min(to, end.Offset)
	}
	return rd.foldRuns(ctx, runs, projection.KindTranscript, to)
}
