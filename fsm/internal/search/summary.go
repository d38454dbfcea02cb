package search

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// Lists show a summary of each run and thread: a title, and the totals of tool calls and tokens. This file computes them.
//
// A thread's summary adds up those of its runs. Ended runs no longer change, so the node stores the result for the thread's
// first runs, up to the first open one. That stored result is called the thread's sum. A request adds only the later runs.

// RunSummary returns the summary of a run. It is empty if the run does not exist. It never reads from the archive.
func (f *Finder) RunSummary(ctx context.Context, id event.RunID) (event.Summary, error) {
	read, err := read.UnlessDeleted(f.state, id)
	if err != nil || read == nil {
		return event.Summary{}, err
	}
	defer read.Close()
	summary, err := f.newScan(nil).summaryOf(ctx, read, true)
	if err != nil {
		return event.Summary{}, f.state.StopIfDamaged(err)
	}
	return summary.Summary, nil
}

// ThreadSummary returns the summary of a thread. It never reads from the archive. Its cost depends only on the runs that
// are newer than the thread's stored sum.
func (f *Finder) ThreadSummary(ctx context.Context, id event.ThreadID) (event.Summary, error) {
	summary, err := f.newScan(nil).threadSummary(ctx, id)
	return summary.Summary, f.state.StopIfDamaged(err)
}

// threadSummary continues the sum of a thread with its later runs.
func (sc *scan) threadSummary(ctx context.Context, id event.ThreadID) (projection.ThreadSummary, error) {
	return sc.sumThread(ctx, id, false)
}

// sumThread is threadSummary, and also extends the thread's sum by the runs that have ended. If fromStart is true, it ignores the
// stored sum, and begins with the thread's first run.
func (sc *scan) sumThread(ctx context.Context, id event.ThreadID, fromStart bool) (summary projection.ThreadSummary, err error) {
	f := sc.finder
	head, err := threadHead(f.state, id)
	if err != nil {
		return summary, err
	}
	sum, err := f.sums.get(id, &head)
	if fromStart {
		// An empty sum. It records the thread's count of deleted runs, because a later deletion makes it invalid.
		sum = stored.ThreadSum{Deleted: head.Losses()}
	}
	// head.Live is the number of the thread's runs. If the sum has all of them, nothing is left to add.
	if summary = sum.Summary; err != nil || sum.Runs == head.Live {
		return summary, err
	}
	allEnded := true
	for r, err := range read.ListRuns(ctx, f.state, event.RunQuery{ThreadID: id, Ascending: true}, sum.Last, nil) {
		if err == nil {
			summary, err = sc.withRun(ctx, summary, r)
		}
		if err != nil {
			return summary, err
		}
		// The sum takes only the runs before the first open one, because these no longer change.
		if allEnded = allEnded && r.Ended(); allEnded {
			sum.Summary, sum.Runs, sum.Last = summary, sum.Runs+1, r.SID
			f.sums.put(id, sum) // at once, so that the next request continues here if this one is cancelled
		}
	}
	return summary, nil
}

// withRun adds a run to the summary of its thread.
func (sc *scan) withRun(ctx context.Context, summary projection.ThreadSummary, r read.ListedRun) (projection.ThreadSummary, error) {
	// A queued or skipped run is not a part of the conversation.
	if r.Dispatch.QueuedOrSkipped() {
		return summary, nil
	}
	read, err := r.Read(sc.finder.state)
	if err != nil || read == nil {
		return summary, err
	}
	defer read.Close()
	run, err := sc.summaryOf(ctx, read, summary.NeedsTitle())
	if err != nil {
		return summary, err
	}
	return summary.With(run), sc.pace.step(ctx) // step rests if the scan has used its share of the CPU
}

// summaryOf returns the summary of a run. It tries three sources: the run's row in the search index, the pointer that says where
// an archived run is, and the run's events. The row comes first, because an older version can have computed the summary in the
// pointer. A summary has two titles: the run's own, and the one that it would give to its thread. If titles is false, the result
// may lack them.
func (sc *scan) summaryOf(ctx context.Context, s *state.RunRead, titles bool) (*projection.RunSummary, error) {
	// r.cat is the file of the index (the catalog) that has the run's row, or nil if there is no such row.
	if r := sc.found(read.ListedRun{Run: s.Run}); r.cat != nil {
		if detail, err := r.cat.Detail(r.row); err == nil {
			if summary, err := projection.DecodeRunSummary(detail.Summary); err == nil {
				return summary, nil
			}
		}
	}
	if summary, err := archivedSummary(s); summary != nil || err != nil {
		return summary, err
	}
	tally, err := sc.finder.tallies.tally(ctx, s, sc.pace, titles)
	if err != nil {
		return nil, err
	}
	return &tally.RunSummary, nil
}
