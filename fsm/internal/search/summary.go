package search

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The summaries of runs and threads, which lists show: a title and sums. The stored summary of a thread's first ended
// runs is called its sum.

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
func (sc *scan) sumThread(ctx context.Context, id event.ThreadID, fromStart bool) (sum projection.ThreadSummary, err error) {
	f := sc.finder
	head, err := threadHead(f.state, id)
	if err != nil {
		return sum, err
	}
	ended, err := f.sums.get(id, &head)
	if fromStart {
		// An empty sum. It records the thread's count of deleted runs, because a later deletion makes it invalid.
		ended = stored.ThreadSum{Deleted: head.Losses()}
	}
	// head.Live is the number of the thread's runs. If the sum has all of them, nothing is left to add.
	if sum = ended.Summary; err != nil || ended.Runs == head.Live {
		return sum, err
	}
	allEnded := true
	for r, err := range read.ListRuns(ctx, f.state, event.RunQuery{ThreadID: id, Ascending: true}, ended.Last, nil) {
		if err == nil {
			sum, err = sc.withRun(ctx, sum, r)
		}
		if err != nil {
			return sum, err
		}
		// The sum takes only the runs before the first open one, because these no longer change.
		if allEnded = allEnded && r.Ended(); allEnded {
			ended.Summary, ended.Runs, ended.Last = sum, ended.Runs+1, r.SID
			f.sums.put(id, ended) // at once, so that the next request continues here if this one is cancelled
		}
	}
	return sum, nil
}

// withRun adds a run to the summary of its thread.
func (sc *scan) withRun(ctx context.Context, sum projection.ThreadSummary, r read.ListedRun) (projection.ThreadSummary, error) {
	// The run is queued or was skipped, so it is not a part of the conversation.
	if r.Dispatch.Unheard() {
		return sum, nil
	}
	read, err := r.Read(sc.finder.state)
	if err != nil || read == nil {
		return sum, err
	}
	defer read.Close()
	run, err := sc.summaryOf(ctx, read, sum.NeedsTitle())
	if err != nil {
		return sum, err
	}
	return sum.With(run), sc.pace.step(ctx)
}

// summaryOf returns the summary of a run. It tries three sources: the run's row in the search index, the pointer that an archived
// run has in the state, and its events. The row comes first, because an older version can have computed the summary in the
// pointer. If titles is false, the summary may lack its titles.
func (sc *scan) summaryOf(ctx context.Context, s *state.RunRead, titles bool) (*projection.RunSummary, error) {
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
