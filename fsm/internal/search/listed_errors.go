package search

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/projection"
)

// AddErrors gives the failed and lost runs of a list their errors, if their heads lack them, as those from before
// [command.LevelSafeDefaults] do. It never reads from the archive. The index keeps a row for each archived run, so such a run stays
// without its error only until the index has it.
func (f *Finder) AddErrors(ctx context.Context, runs []event.Run) (err error) {
	sc := f.newScan(nil)
	for i := range runs {
		if !runs[i].Status.HasError() || runs[i].Error != nil {
			continue
		}
		if runs[i].Error, err = sc.errorOf(ctx, runs[i].RunID); err != nil {
			return f.state.StopIfDamaged(err)
		}
	}
	return nil
}

// errorOf returns the error of a run from its row, or else from its last event. It is nil if this node has neither.
func (sc *scan) errorOf(ctx context.Context, id event.RunID) (*event.RunError, error) {
	s, err := read.UnlessDeleted(sc.finder.state, id)
	if s == nil || err != nil {
		return nil, err
	}
	defer s.Close()
	if r := sc.found(read.ListedRun{Run: s.Run}); r.cat != nil {
		if detail, err := r.cat.Detail(r.row); err == nil {
			if tally, err := sc.counts.Decode(detail.Counts); err == nil && tally.Failure != nil {
				return &event.RunError{Code: tally.Failure.Code, Message: tally.Failure.Message}, nil
			}
		}
	}
	if isArchived, err := s.Locate(); isArchived || err != nil || !s.Run.Ended() {
		return nil, sc.archive.classify(err)
	}
	terminal, err := s.Record(ctx, s.Run.Terminal)
	if err != nil {
		return nil, sc.archive.classify(err)
	}
	runError, _, _, _ := projection.Terminal(terminal.Raw)
	if runError == nil {
		return nil, nil
	}
	return new(projection.ShortError(*runError)), nil
}
