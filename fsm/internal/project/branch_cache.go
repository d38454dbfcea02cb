package project

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// The transcript of a thread's newest branch is cached, so that each turn of a chat processes only the new events. A branch is
// the runs that lead to one run, its head. The cached transcript ends at a cursor, and can only move forward. A cursor is a run's
// ordinal, which is its position in the thread from 0, and an offset in that run.
//
// An entry of the cache is a [threadTranscript]. Its field fold is the transcript, or nil before it is computed. at is the cursor
// at which it ends, and branch lists its runs. branch.head is the head's internal id (SID).

// maxLaterRuns is how many runs after the head of a cached branch are read to continue it. It is above [event.MaxQueuedRuns], so
// a thread with a full queue can still use the cache.
const maxLaterRuns = 128

// BranchTranscript is [ProjectionReader.FoldBranch] for a transcript that is only read. Each turn of a chat does that several times,
// so the newest branch of a thread is cached. If the run continues it, the cost depends only on the events since the last read.
//
// The caller must not change the branch. It calls release when it has read the branch, because other readers wait for it.
func (rd *ProjectionReader) BranchTranscript(ctx context.Context, id event.RunID, at event.Offset) (branch projection.ThreadFold, release func(), err error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return branch, nil, rd.state.StopIfDamaged(err)
	}
	run := s.Run
	s.Close()
	if run.Ordinal == 0 { // most threads have only one run
		branch, err = rd.FoldBranch(ctx, id, projection.KindTranscript, &at)
		return branch, func() {}, err
	}
	var cache *transcriptCache
	if err := rd.state.Lookup(func() error { cache = rd.cache.transcripts; return nil }); err != nil {
		return branch, nil, err
	}
	// The cached transcript is valid only while this count of the thread's deleted runs stays the same.
	deleted, err := rd.deletedRuns(run.Thread)
	if err != nil {
		return branch, nil, rd.state.StopIfDamaged(err)
	}
	end := event.ThreadCursor{Ordinal: run.Ordinal, Offset: at}
	key, t := acquireBranch(cache, run.Thread, end)
	// Another reader holds the entry, and waits for the archive or for memory. Compute the branch without the cache.
	if t == nil {
		branch, err = rd.FoldBranch(ctx, id, projection.KindTranscript, &at)
		return branch, func() {}, err
	}
	release = func() { cache.release(key, t) }
	// First try to continue the cached transcript. It must be valid, and must not be beyond the wanted end.
	if t.deleted == deleted && t.fold != nil && !t.isBeyond(end) {
		// reserve gets the memory for the response. If this read must wait for memory, stall tells the readers that wait for the
		// entry's lock to give up, and to do without the cache.
		ctx := memory.OnWait(ctx, t.lock.stall)
		if err := t.reserve(ctx); err != nil {
			release()
			return branch, nil, err
		}
		if continued, err := rd.continueBranch(ctx, t, run, at); err != nil {
			t.fold = nil // it can be incomplete. The read below says whether the error lasts
		} else if continued {
			b := &t.branch
			return projection.ThreadFold{Folds: []projection.Fold{t.fold}, Runs: b.runs, Missing: b.missing, AfterDeleted: b.afterDeleted}, release, nil
		}
	}
	// Otherwise compute the whole branch, without the entry's lock, and then put it into the cache.
	release()
	branch, cacheable, err := rd.foldBranch(ctx, id, projection.KindTranscript, &at)
	if err != nil || !cacheable {
		return branch, func() {}, err
	}
	if t = cache.acquire(key); t == nil {
		return branch, func() {}, nil
	}
	// A valid transcript that ends later stays in the cache. If a run was deleted meanwhile, the next reader finds another
	// count of deleted runs, and computes the branch again.
	if t.deleted != deleted || t.fold == nil || !t.isBeyond(end) {
		// begun says that the fold has already begun the run at the cursor.
		t.fold, t.at, t.begun, t.deleted = branch.Folds[0], end, true, deleted
		t.branch = cachedBranch{head: run.SID, runs: branch.Runs, missing: branch.Missing, afterDeleted: branch.AfterDeleted}
	}
	return branch, release, nil
}

// acquireBranch locks the cache's entry for a read of a thread's branch up to end. The entry is nil if it is not available.
func acquireBranch(cache *transcriptCache, thread event.ThreadID, end event.ThreadCursor) (transcriptKey, *threadTranscript) {
	key := transcriptKey{thread: thread, branch: true}
	t := cache.acquire(key)
	// The cached transcript is already beyond the wanted end, and is too large to be computed again for each read. Such a
	// branch has a second entry in the cache, for the readers that are behind.
	if t != nil && t.fold != nil && t.fold.Size() > largeTranscriptBytes && t.isBeyond(end) {
		cache.release(key, t)
		key.behind = true
		t = cache.acquire(key)
	}
	return key, t
}

// isBeyond reports whether the transcript has events after end.
func (t *threadTranscript) isBeyond(end event.ThreadCursor) bool {
	return read.CompareCursors(t.at, end) > 0
}

// isCacheable reports whether a chain of runs can be cached. That needs two things: only later runs can change the chain, and
// the next run without a parent will follow its last run. all are the runs of the thread, in order of creation.
func isCacheable(all, chain []*state.RunRead) bool {
	head := chain[len(chain)-1]
	at := slices.Index(all, head)
	// turns has the runs up to the head in the order of the conversation, without those that are queued or were skipped.
	turns := inTurnOrder(runsInHistory(all[:at+1], ""))
	// The three conditions: the head is the last turn of the history up to it, all runs before it have ended, and no run of
	// the chain was created after the head.
	return len(turns) > 0 && turns[len(turns)-1] == head &&
		!slices.ContainsFunc(all[:at], func(s *state.RunRead) bool { return !s.Run.Ended() }) &&
		!slices.ContainsFunc(chain, func(s *state.RunRead) bool { return s.Run.Ordinal > head.Run.Ordinal })
}

// continueBranch processes the events between a cached branch and an offset of a run. It reports false, and changes
// nothing, if the branch of that run may not begin with the cached one, or is not cacheable.
func (rd *ProjectionReader) continueBranch(ctx context.Context, t *threadTranscript, run *stored.Run, at event.Offset) (bool, error) {
	// later begins with the head of the cached branch, unless that run was deleted.
	later, complete, err := rd.readFrom(run.Thread, t.at.Ordinal)
	defer closeAll(later)
	if err != nil || !complete || len(later) == 0 || later[0].Run.SID != t.branch.head {
		return false, err
	}
	chain := t.branch.continuation(later, run.ID)
	if chain == nil {
		return false, nil
	}
	// If one of these reads must wait for the archive, all of them give up their views of Badger.
	state.PauseTogether(later...)
	for i, s := range chain {
		to := s.Run.Tail
		if i == len(chain)-1 {
			to = at
		}
		if i > 0 {
			t.at, t.begun = event.ThreadCursor{Ordinal: s.Run.Ordinal}, false
		}
		// A read from the archive is slow, so the readers that wait for the entry's lock then give up.
		t.stallIfArchived(s)
		// extend adds the run's events from t.at up to the offset to, and moves t.at there.
		if err := t.extend(ctx, s, to); err != nil {
			return false, err
		}
	}
	// The chain begins with the old head, so it replaces the last of the cached runs.
	t.branch.head, t.branch.runs = run.SID, append(t.branch.runs[:len(t.branch.runs)-1], threadRuns(chain)...)
	t.branch.runs[len(t.branch.runs)-1].Tail = at
	_, afterDeleted := deletedOnBranch(later, chain, later[0].Run.Ordinal)
	t.branch.afterDeleted = append(t.branch.afterDeleted, afterDeleted...)
	return true, nil
}

// continuation returns the runs from the head of the cached branch to the run id, or nil if they cannot simply be added to it. later
// has the runs of the thread from that head on.
func (b *cachedBranch) continuation(later []*state.RunRead, id event.RunID) []*state.RunRead {
	// missing is the parent at which the cached branch stopped, because it was not found. A new run with that id would
	// continue the branch at its beginning, and a retry can belong into its middle. The cached transcript can add neither.
	if slices.ContainsFunc(later[1:], func(s *state.RunRead) bool { return s.Run.RetryOf() != "" || s.Run.ID == b.missing }) {
		return nil
	}
	// If the missing parent is itself on the branch, the parents form a circle. Where a circle is cut depends on the head, so
	// the new branch can begin at another run.
	if b.missing != "" && slices.ContainsFunc(b.runs, func(r projection.ThreadRun) bool { return r.RunID == b.missing }) {
		return nil
	}
	// Go back from the run id through its predecessors.
	chain, _ := branchTo(later, id)
	// Drop the runs that are queued or were skipped, except the run id itself.
	chain = runsInHistory(chain, id)
	beginsAtCachedHead := len(chain) > 0 && chain[0] == later[0]
	if !beginsAtCachedHead || !slices.IsSortedFunc(chain, byCreation) || !isCacheable(later, chain) {
		return nil
	}
	return chain
}

// readFrom opens the runs of a thread from a position on. complete is false if they are too many. The caller closes them,
// also after an error.
func (rd *ProjectionReader) readFrom(thread event.ThreadID, from event.Ordinal) (runs []*state.RunRead, complete bool, err error) {
	for n := from; n <= from+maxLaterRuns; n++ {
		s, left, err := rd.state.ReadPosition(thread, n)
		// left is the tombstone of a deleted run. Without a run and without a tombstone, the thread ends here.
		if err != nil || s == nil && left == nil {
			return runs, true, err
		}
		if s != nil {
			runs = append(runs, s)
		}
	}
	return runs, false, nil
}
