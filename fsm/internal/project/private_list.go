package project

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection/privatelist"
)

// PrivateListReader computes the private lists of branches. It can be called from any goroutine.
type PrivateListReader struct {
	state       *state.State
	projections *ProjectionReader
}

// NewPrivateListReader returns a reader of the same state as projections.
func NewPrivateListReader(projections *ProjectionReader) PrivateListReader {
	return PrivateListReader{projections.state, projections}
}

// PrivateList returns the list with which a run begins; see [privatelist.Find]. It has the content of step records, so only writers
// of all its sources may get it.
func (rd *PrivateListReader) PrivateList(ctx context.Context, id event.RunID, name, known string) (privatelist.List, error) {
	for tries := 0; ; tries++ {
		list, err := rd.privateListOnce(ctx, id, name, known)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return list, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *PrivateListReader) privateListOnce(ctx context.Context, id event.RunID, name, known string) (list privatelist.List, err error) {
	continued, err := rd.projections.earlierStepsOnce(ctx, id)
	if err != nil {
		return list, err
	}
	all, err := rd.projections.readBranchCandidates(ctx, id)
	if err != nil {
		return list, err
	}
	defer closeAll(all)
	runs, missing := branchTo(all, id)
	if len(runs) == 0 {
		return list, state.ErrThreadChanged // the run was deleted a moment ago
	}
	slices.Reverse(runs)
	branch := &listBranch{ctx: ctx, name: name, all: all, runs: runs, replayed: continued.Replayed, prefetched: recentRuns}
	if branch.followsDeletedRun, err = rd.wasDeletedByRequest(missing); err != nil {
		return list, err
	}
	if list, err = privatelist.Find(branch, known); err != nil || list.NeedsRun == "" {
		return list, err
	}
	err = rd.state.Lookup(func() (err error) {
		list.Overdue, err = rd.state.IsOverdue(all[indexOfRun(all, list.NeedsRun)].Run)
		return err
	})
	return list, err
}

// wasDeletedByRequest is false for a run that retention has purged, and for the id "".
func (rd *PrivateListReader) wasDeletedByRequest(id event.RunID) (bool, error) {
	if id == "" {
		return false, nil
	}
	s, err := rd.state.ReadRun(id)
	if deleted, ok := errors.AsType[*event.RunDeleted](err); ok {
		return !deleted.Purged, nil
	}
	if err == nil { // it belongs to another thread
		s.Close()
	} else if !errors.Is(err, event.ErrRunNotFound) {
		return false, err
	}
	return false, nil
}

// recentRuns is the number of runs that are read without a prefetch. They are enough for a host that knows the previous turn.
const recentRuns = 2

// listBranch is a [privatelist.Branch] for one request.
type listBranch struct {
	ctx               context.Context
	name              string
	all               []*state.RunRead // the runs of the thread, in order of creation
	runs              []*state.RunRead // those of the branch, the newest first
	replayed          []event.RunID    // see [reads.EarlierSteps]
	followsDeletedRun bool
	prefetched        int // the first of runs that no prefetch has covered
}

// Runs implements [privatelist.Branch].
func (b *listBranch) Runs() (ids []event.RunID, own int) {
	for i, s := range b.runs {
		ids = append(ids, s.Run.ID)
		if i == 0 || own == i && (b.runs[i-1].Run.Retries(s.Run) || slices.Contains(b.replayed, s.Run.ID)) {
			own++
		}
	}
	return ids, own
}

// Records implements [privatelist.Branch].
func (b *listBranch) Records(index int) (records []*privatelist.Record, err error) {
	if err := b.ctx.Err(); err != nil {
		return nil, err
	}
	if index >= b.prefetched {
		n, err := read.PrefetchRuns(b.ctx, b.runs[index:], 0)
		if err != nil {
			return nil, err
		}
		b.prefetched = index + n
	}
	var budgetErr error
	err = b.runs[index].EachWhole(b.ctx, 0, func(r event.Record) bool {
		if record := privatelist.ParseRecord(r.Raw, b.name); record != nil {
			records, budgetErr = append(records, record), memory.Keep(b.ctx, len(r.Raw))
		}
		return budgetErr == nil
	})
	return records, cmp.Or(err, budgetErr)
}

// IsIntactSince implements [privatelist.Branch]. The state does not say on which branch a deleted run was, so each one counts.
func (b *listBranch) IsIntactSince(id event.RunID) bool {
	if indexOfRun(b.runs, id) < 0 {
		return false
	}
	first, last := indexOfRun(b.all, id), slices.Index(b.all, b.runs[0])
	return int(b.all[last].Run.Ordinal-b.all[first].Run.Ordinal) == last-first
}

// FollowsDeletedRun implements [privatelist.Branch].
func (b *listBranch) FollowsDeletedRun() bool { return b.followsDeletedRun }

func indexOfRun(runs []*state.RunRead, id event.RunID) int {
	return slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.ID == id })
}
