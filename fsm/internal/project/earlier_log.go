package project

import (
	"cmp"
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/continuation"
)

// Package continuation finds the steps that a retry or a resume continues from earlier runs. It does not know the state, so this file
// converts stored runs for it, and reads their events.

// earlierLog is an [continuation.Log] for one request.
type earlierLog struct {
	ctx   context.Context
	reads map[*continuation.Run]*state.RunRead // the open read of each run

	// Only Transcript needs these.
	reader *ProjectionReader
	all    []*state.RunRead
	kind   projection.Kind
}

// newEarlierLog returns the log for all, which must be all runs of one thread in order of creation. It also returns these runs
// as package continuation needs them, each with the run that it follows on its branch. Its transcripts have the ids that the hosts of
// current get.
func newEarlierLog(ctx context.Context, rd *ProjectionReader, all []*state.RunRead, current *stored.Run) (*earlierLog, []*continuation.Run) {
	log := &earlierLog{ctx: ctx, reader: rd, all: all, reads: make(map[*continuation.Run]*state.RunRead, len(all))}
	runs, byID := make([]*continuation.Run, len(all)), make(map[event.RunID]*continuation.Run, len(all))
	roster := rd.state.Roster.Load()
	for i, s := range all {
		r := earlierRun(s.Run)
		r.KeepsOutcomes = roster.HadSafeDefaults(r.StartedAt)
		runs[i], byID[r.ID], log.reads[r] = r, r, s
	}
	first := cmp.Or(byID[current.First()], byID[current.ID]) // a retry continues the steps of its first run
	log.kind = projection.KindOfIDs(roster, first.StartedAt)
	// In the order of the conversation, a retry comes directly after the run that it continues.
	turns := inTurnOrder(all)
	for i, s := range turns {
		byID[s.Run.ID].Follows = byID[predecessor(turns, i)]
	}
	return log, runs
}

// earlierRun converts a stored run. LeaseStateLapsed means that the run's last lease has expired, so its host counts as dead.
func earlierRun(r *stored.Run) *continuation.Run {
	d := r.Dispatch.OrZero()
	return &continuation.Run{
		ID: r.ID, Status: r.Status, StartedAt: r.StartedAt, EndedAt: r.EndedAt, Tail: r.Tail, Resumes: r.Resumes > 0,
		First: r.First(), HostsDied: r.Lease == event.LeaseStateLapsed,
		TimedOut: d.Stop == event.StopTimeout && r.Status == event.StatusFailed, Forced: d.Forced,
	}
}

// head returns the stored state of a run.
func (l *earlierLog) head(r *continuation.Run) *stored.Run { return l.reads[r].Run }

// Read implements [continuation.Log].
func (l *earlierLog) Read(r *continuation.Run, from event.Offset, f func(event.Record) bool) error {
	if err := l.ctx.Err(); err != nil {
		return err
	}
	s := l.reads[r]
	// Wait until the memory budget has room for the records from this offset on.
	if err := reserve(l.ctx, bytesOf(s, s.Tail-min(from, s.Tail)), s); err != nil {
		return err
	}
	return s.EachWhole(l.ctx, from, f)
}

// Transcript implements [continuation.Log].
func (l *earlierLog) Transcript(r *continuation.Run) (projection.Fold, error) {
	branch, _ := branchTo(l.all, r.ID)
	return l.reader.foldRuns(l.ctx, branch, l.kind, r.Tail)
}
