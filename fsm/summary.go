package fsm

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// RunSummary returns the summary of a run. It is empty if the run does not exist. It never reads from the archive.
func (f *Finder) RunSummary(ctx context.Context, id event.RunID) (event.Summary, error) {
	read, err := readUnlessDeleted(f.state, id)
	if err != nil || read == nil {
		return event.Summary{}, err
	}
	defer read.release()
	summary, err := f.summaryOf(ctx, read, tallyUse{titles: true, again: true})
	if err != nil {
		return event.Summary{}, f.state.noteDamage(err)
	}
	return summary.Summary, nil
}

// ThreadSummary returns the summary of a thread. It never reads from the archive. After the first call, its cost
// depends only on the runs that are new or open.
func (f *Finder) ThreadSummary(ctx context.Context, id event.ThreadID) (event.Summary, error) {
	summary, err := f.threadSummary(ctx, id)
	return summary.Summary, f.state.noteDamage(err)
}

func (f *Finder) threadSummary(ctx context.Context, id event.ThreadID) (sum projection.ThreadSummary, err error) {
	var head stored.ThreadHead
	if err := f.state.look(func() (err error) { head, err = f.state.findThread(id); return err }); err != nil {
		return sum, err
	}
	ended, _ := f.summaries.threads.Get(id)
	if deleted := uint64(head.Next) - head.Live; ended.deleted != deleted {
		ended = endedRuns{deleted: deleted}
	}
	if sum = ended.sum; ended.count == head.Live {
		return sum, nil
	}
	allEnded := true
	for r, err := range listRuns(ctx, f.state, event.RunQuery{ThreadID: id, Ascending: true}, ended.last, nil) {
		if err != nil {
			return sum, err
		}
		if allEnded = allEnded && r.Ended(); allEnded {
			ended.count, ended.last = ended.count+1, r.SID
		}
		if sum, err = f.withRun(ctx, sum, r, !allEnded); err != nil {
			return sum, err
		}
		if allEnded {
			ended.sum = sum
			f.summaries.threads.Add(id, ended) // at once, so that the next request continues here if this one is cancelled
		}
	}
	return sum, nil
}

// withRun adds a run to the summary of its thread. For again, see [tallyUse].
func (f *Finder) withRun(ctx context.Context, sum projection.ThreadSummary, r listedRun, again bool) (projection.ThreadSummary, error) {
	if r.Dispatch.Unheard() {
		return sum, nil
	}
	read, err := r.open(f.state)
	if err != nil || read == nil {
		return sum, err
	}
	defer read.release()
	run, err := f.summaryOf(ctx, read, tallyUse{titles: sum.NeedsTitle(), again: again})
	if err != nil {
		return sum, err
	}
	return sum.With(run), nil
}

// tallyUse says what the caller needs from a tally.
type tallyUse struct {
	titles bool
	again  bool // a list will probably ask again: see [summaryCache.put]
}

// summaryOf returns the summary of a run.
func (f *Finder) summaryOf(ctx context.Context, s *runRead, use tallyUse) (*projection.RunSummary, error) {
	if summary, err := archivedSummary(s); summary != nil || err != nil {
		return summary, err
	}
	tally, err := f.tally(ctx, s, nil, use)
	if err != nil {
		return nil, err
	}
	return &tally.RunSummary, nil
}

// tallyListed returns the tally of a run for a scan, perhaps without titles. It is nil if the run was deleted, or if only
// the archive has its events.
func (f *Finder) tallyListed(ctx context.Context, r listedRun, p *pace) (t *projection.Tally, archived bool, err error) {
	read, err := r.open(f.state)
	if err != nil || read == nil {
		return nil, false, err
	}
	defer read.release()
	if archived, err = onlyInArchive(read); archived || err != nil {
		return nil, archived, err
	}
	t, err = f.tally(ctx, read, p, tallyUse{})
	return t, false, err
}

// tally returns the tally of a run. It reads only the events that the cache has not seen.
func (f *Finder) tally(ctx context.Context, s *runRead, p *pace, use tallyUse) (*projection.Tally, error) {
	known := f.summaries.take(s.SID, s.Tail, use.again)
	switch {
	case known.tally != nil && known.tally.Untitled && use.titles:
		known = talliedRun{}
	case known.tally != nil && known.tail == s.Tail:
		return known.tally, nil
	}
	if known.tallier == nil {
		begin := projection.NewUntitledTallier
		if use.titles {
			begin = projection.NewTallier
		}
		known = talliedRun{tallier: begin()}
	}
	wanted := use.again || known.tail > 0
	if err := feed(ctx, s, known.tail, p, known.tallier.Apply); err != nil {
		return nil, err
	}
	if known.tail, known.tally = s.Tail, known.tallier.Tally(); s.run.Ended() {
		known.tallier = nil
	}
	f.summaries.put(s.SID, known, wanted)
	return known.tally, nil
}
