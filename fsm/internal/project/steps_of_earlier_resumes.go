package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/earlier"
)

// A run that resumes an interrupt can fail in the middle of the approved tool. The next run with that decision must
// continue the tool's steps instead of repeating them. Package earlier finds such steps. This file selects the runs for
// it, and reads their events.

// EarlierSteps returns the steps that a run continues from earlier runs of its thread; see [earlier.Find]. They have
// the content of step records, so only writers of all those runs may get them. Usually there are none, and no event is
// read.
func (rd *ProjectionReader) EarlierSteps(ctx context.Context, id event.RunID) (event.EarlierSteps, error) {
	for tries := 0; ; tries++ {
		out, err := rd.earlierStepsOnce(ctx, id)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return out, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) earlierStepsOnce(ctx context.Context, id event.RunID) (out event.EarlierSteps, err error) {
	runRead, err := rd.state.ReadRun(id)
	if err != nil {
		return out, err
	}
	current := runRead.Run
	runRead.Close()
	first, needed, err := earlierRunsBegin(ctx, rd.state, current)
	if err != nil || !needed {
		return out, err
	}
	all, err := rd.readThread(ctx, current.Thread)
	if err != nil {
		return out, err
	}
	defer closeAll(all)
	// Leave out the other runs that are queued or were skipped.
	all = runsInHistory(all, id)
	at := slices.IndexFunc(all, func(s *state.RunRead) bool { return s.Run.SID == current.SID })
	if at < 0 {
		return out, state.ErrThreadChanged // the run was deleted a moment ago
	}
	log, runs := newEarlierLog(ctx, rd, all)
	from := slices.IndexFunc(all, func(s *state.RunRead) bool { return s.Run.Ordinal >= first })
	return earlier.Find(log, runs[from:], runs[at])
}

// earlierRunsBegin returns the position of the first run that [earlier.Find] needs. needed is false if no run can have
// acted on an interrupt that was open when the present run started. It reads only interrupts and the heads of runs.
func earlierRunsBegin(ctx context.Context, s *state.State, current *stored.Run) (first event.Ordinal, needed bool, err error) {
	if current.Ordinal == 0 { // the first run of its thread
		return 0, false, nil
	}
	t, err := read.NewThreadSnapshot(s, current.Thread)
	if err != nil {
		return 0, false, err
	}
	defer t.Close()
	interrupts, err := t.AllInterrupts()
	if err != nil {
		return 0, false, err
	}
	oldestOpen, oldestResumed := oldestInterruptedRuns(interrupts, current)
	if oldestOpen == current.SID { // no interrupt can have been open
		return 0, false, nil
	}
	// Go through all runs of the thread ("" selects no single chain of parents), the newest first. It is not enough to reach
	// oldestOpen, because its interrupt can repeat an older one. So the search goes on until it meets a completed run.
	err = t.Each(ctx, "", func(r *stored.Run) bool {
		if isOlder(r.SID, oldestOpen) && r.Status == event.StatusCompleted {
			return false
		}
		first = r.Ordinal
		// Another run can have left steps in two cases. It has resumed interrupts and did not succeed. Or it came after an
		// interrupt that the current run resumes. Answers is the number of interrupts that a run resumes.
		needed = needed || r.SID != current.SID && (state.ReopensInterrupts(r) || current.Answers > 0 && isOlder(oldestResumed, r.SID))
		return true
	})
	return first, needed, err
}

// oldestInterruptedRuns returns the oldest run with an interrupt that can have been open when the current run started, and the oldest
// run with an interrupt that it resumes. Each is the current run if there is none. Of an interrupt, AskedBy is the run that has raised
// it, and Answered the run that has resumed it.
func oldestInterruptedRuns(interrupts map[stored.Fingerprint]*stored.Interrupt, current *stored.Run) (oldestOpen, oldestResumed stored.StreamID) {
	oldestOpen, oldestResumed = current.SID, current.SID
	for _, i := range interrupts { // in any order
		switch {
		// The current run or a later one has raised this interrupt. It may have replaced an older interrupt with the same id,
		// of which nothing is stored any more. So every run can matter, which the zero id says.
		case !isOlder(i.AskedBy, current.SID):
			oldestOpen, oldestResumed = stored.StreamID{}, stored.StreamID{}
		// The interrupt was closed before the current run, so it does not matter. The exception is an interrupt that has stayed
		// closed although the run that resumed it did not succeed (Stays). Its tool can be unfinished.
		case i.Status != event.InterruptPending && isOlder(i.Answered, current.SID) && !i.Stays:
			continue
		case i.Answered == current.SID && isOlder(i.AskedBy, oldestResumed):
			oldestResumed = i.AskedBy
		}
		if isOlder(i.AskedBy, oldestOpen) {
			oldestOpen = i.AskedBy
		}
	}
	return oldestOpen, oldestResumed
}

// isOlder reports whether the run a was created before b. Stream ids grow in order of creation.
func isOlder(a, b stored.StreamID) bool { return slices.Compare(a[:], b[:]) < 0 }

// earlierLog is an [earlier.Log] for one request.
type earlierLog struct {
	ctx    context.Context
	reader *ProjectionReader
	all    []*state.RunRead
	reads  map[*earlier.Run]*state.RunRead
}

// newEarlierLog returns the log for all, which must be all runs of one thread in order of creation. It also returns these runs
// as package earlier needs them, each with the run that it follows on its branch.
func newEarlierLog(ctx context.Context, rd *ProjectionReader, all []*state.RunRead) (*earlierLog, []*earlier.Run) {
	log := &earlierLog{ctx, rd, all, make(map[*earlier.Run]*state.RunRead, len(all))}
	runs, byID := make([]*earlier.Run, len(all)), make(map[event.RunID]*earlier.Run, len(all))
	for i, s := range all {
		r := earlierRun(s.Run)
		runs[i], byID[r.ID], log.reads[r] = r, r, s
	}
	// In the order of the conversation, a retry comes directly after the run that it continues.
	turns := inTurnOrder(all)
	for i, s := range turns {
		byID[s.Run.ID].Follows = byID[predecessor(turns, i)]
	}
	return log, runs
}

// earlierRun converts a stored run. The state Lapsed means that the run's last lease has expired, so its host counts as dead.
func earlierRun(r *stored.Run) *earlier.Run {
	d := r.Dispatch.OrZero()
	return &earlier.Run{
		ID: r.ID, Status: r.Status, StartedAt: r.StartedAt, EndedAt: r.EndedAt, Tail: r.Tail, Resumes: r.Answers > 0,
		First: r.First(), HostsDied: r.Lease == event.LeaseStateLapsed,
		TimedOut: d.Stop == event.StopTimeout && r.Status == event.StatusFailed, Forced: d.Forced,
	}
}

// Read implements [earlier.Log].
func (l *earlierLog) Read(r *earlier.Run, from event.Offset, f func(event.Record) bool) error {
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

// Transcript implements [earlier.Log].
func (l *earlierLog) Transcript(r *earlier.Run) (projection.Fold, error) {
	chain, _ := chainTo(l.all, r.ID, true) // true: the runs of r's branch up to r, not only its named parents
	return l.reader.foldRuns(l.ctx, chain, projection.KindTranscript, r.Tail)
}
