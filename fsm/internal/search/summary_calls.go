package search

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A later run can continue a call, after an approval or in a retry. The counts of calls in a summary then need all runs of the
// thread. This file reads them, and keeps in memory what it has found in those that have ended.

const cachedFollowedBytes = 16 << 20

// followedThread has the calls of a thread's first runs. A cached value has only ended runs, and never changes.
type followedThread struct {
	calls  *projection.ThreadCalls
	last   stored.StreamID // of those runs
	losses uint64          // see [stored.ThreadHead.Losses]
}

// sharedCalls returns the calls of a thread. They have no runs if each run can be counted alone.
func (sc *scan) sharedCalls(ctx context.Context, id event.ThreadID) (*projection.ThreadCalls, error) {
	head, err := threadHead(sc.finder.state, id)
	if err != nil || head.Live < 2 {
		return new(projection.ThreadCalls), err
	}
	if summary, err := sc.threadSummary(ctx, id); err != nil || !summary.MayShareCalls() {
		return new(projection.ThreadCalls), err
	}
	followed, err := sc.followCalls(ctx, id, &head)
	return followed.calls, err
}

// followCalls returns the calls of all runs of a thread. The caller must not change them.
func (sc *scan) followCalls(ctx context.Context, id event.ThreadID, head *stored.ThreadHead) (followedThread, error) {
	f := sc.finder
	t, _ := f.followed.Get(id)
	if t.calls == nil || t.losses != head.Losses() {
		t = followedThread{calls: new(projection.ThreadCalls), losses: head.Losses()}
	}
	isShared, allEnded := true, true
	cacheEnded := func() {
		if allEnded && !isShared {
			f.followed.Put(id, t, t.calls.Size())
			isShared = true
		}
	}
	defer cacheEnded() // also after a cancel, so that the next request continues here
	for r, err := range read.ListRuns(ctx, f.state, event.RunQuery{ThreadID: id, Ascending: true}, t.last, nil) {
		if err != nil {
			return t, err
		}
		if !r.Ended() {
			cacheEnded()
			allEnded = false
		}
		tally, err := sc.tallyInThread(ctx, r, false)
		if err != nil {
			return t, err
		}
		if isShared {
			t.calls, isShared = t.calls.Clone(), false
		}
		if t.last = r.SID; tally != nil {
			t.calls.Add(r.ID, tally)
		}
	}
	return t, nil
}
