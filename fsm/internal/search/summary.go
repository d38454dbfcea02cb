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

// RunSummary returns the summary of a run alone. It is empty if the run does not exist. It never reads from the archive.
func (f *Finder) RunSummary(ctx context.Context, id event.RunID) (event.Summary, error) {
	tally, err := f.newScan(nil).runTally(ctx, id)
	return tally.Summary, f.state.StopIfDamaged(err)
}

// AddSummaries gives each run its summary. It counts the calls that the run has made or continued, with their outcomes in its
// thread. If mayRead rejects the thread, it counts the run alone. It never reads from the archive.
func (f *Finder) AddSummaries(ctx context.Context, runs []event.Run, mayRead func(event.ThreadID) bool) error {
	sc, threads := f.newScan(nil), make(map[event.ThreadID]*projection.ThreadCalls)
	for i := range runs {
		run := &runs[i]
		tally, err := sc.runTally(ctx, run.RunID)
		if err != nil {
			return f.state.StopIfDamaged(err)
		}
		run.Summary = new(tally.Summary)
		if tally.IsSettled() || !mayRead(run.ThreadID) {
			continue
		}
		if threads[run.ThreadID] == nil {
			if threads[run.ThreadID], err = sc.sharedCalls(ctx, run.ThreadID); err != nil {
				return f.state.StopIfDamaged(err)
			}
		}
		if counts, isKnown := threads[run.ThreadID].OfRun(run.RunID); isKnown {
			counts.SetIn(run.Summary)
		}
	}
	return nil
}

// runTally returns the tally of a run. It is empty if the run does not exist, and after an error.
func (sc *scan) runTally(ctx context.Context, id event.RunID) (*projection.Tally, error) {
	read, err := read.UnlessDeleted(sc.finder.state, id)
	if err != nil || read == nil {
		return new(projection.Tally), err
	}
	defer read.Close()
	tally, err := sc.summaryOf(ctx, read, true)
	if err != nil {
		return new(projection.Tally), err
	}
	return tally, nil
}

// ThreadSummary returns the summary of a thread. It never reads from the archive. Its cost depends only on the runs that
// are newer than the thread's stored sum, unless they can continue earlier calls: see summary_calls.go.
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
		f.followed.Put(id, followedThread{}, 0)
	}
	// head.Live is the number of the thread's runs. If the sum has all of them, nothing is left to add.
	if summary = sum.Summary; err != nil || sum.Runs == head.Live && !summary.NeedsCounts() {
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
	if !summary.NeedsCounts() {
		return summary, nil
	}
	followed, err := sc.followCalls(ctx, id, &head)
	if err != nil {
		return summary, err
	}
	if summary = summary.WithCounts(followed.calls.OfThread()); allEnded && followed.last == sum.Last {
		sum.Summary = summary
		f.sums.put(id, sum)
	}
	return summary, nil
}

// withRun adds a run to the summary of its thread.
func (sc *scan) withRun(ctx context.Context, summary projection.ThreadSummary, r read.ListedRun) (projection.ThreadSummary, error) {
	tally, err := sc.tallyInThread(ctx, r, summary.NeedsTitle())
	if tally == nil {
		return summary, err
	}
	return summary.With(tally), err
}

// tallyInThread is summaryOf for a listed run. It returns nil if the run is deleted, queued or skipped, and so is no part of the
// conversation.
func (sc *scan) tallyInThread(ctx context.Context, r read.ListedRun, titles bool) (*projection.Tally, error) {
	if r.Dispatch.QueuedOrSkipped() {
		return nil, nil
	}
	read, err := r.Read(sc.finder.state)
	if err != nil || read == nil {
		return nil, err
	}
	defer read.Close()
	tally, err := sc.summaryOf(ctx, read, titles)
	if err != nil {
		return nil, err
	}
	return tally, sc.pace.step(ctx) // step rests if the scan has used its share of the CPU
}

// summaryOf returns the tally of a run with its summary. It is valid until the scan reads another one. It tries three sources: the
// run's row in the search index, the pointer that says where an archived run is, and the run's events. The row comes first, because
// the pointer says less about calls. A summary has two titles: the run's own, and the one that it would give to its thread. If
// titles is false, the result may lack them.
func (sc *scan) summaryOf(ctx context.Context, s *state.RunRead, titles bool) (*projection.Tally, error) {
	if tally := sc.indexedTally(sc.found(read.ListedRun{Run: s.Run})); tally != nil {
		return tally, nil
	}
	switch summary, err := archivedSummary(s); {
	case err != nil:
		return nil, err
	case summary != nil:
		return summary.Tally(), nil
	}
	return sc.finder.tallies.tally(ctx, s, sc.pace, titles)
}

// indexedTally returns nil if the index has no row of the run that can be read.
func (sc *scan) indexedTally(r *foundRun) *projection.Tally {
	if r.cat == nil {
		return nil
	}
	detail, err := r.cat.Detail(r.row)
	if err != nil {
		return nil
	}
	summary, summaryErr := projection.DecodeRunSummary(detail.Summary)
	counts, countsErr := sc.counts.Decode(detail.Counts)
	if summaryErr != nil || countsErr != nil {
		return nil
	}
	return counts.WithSummary(summary)
}
