package project

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection/continuation"
)

// Run A ends with an interrupt for a tool call. Run B resumes it with an approval, and fails in the middle of the tool. So the
// interrupt opens again, and run C resumes it. C must continue the steps of B instead of repeating them. Package continuation finds such
// steps in the events of runs. This file selects those runs, so that it usually reads none.

// EarlierSteps returns the steps that a run continues from earlier runs of its thread; see [continuation.Find]. They have
// the content of step records, so only writers of all those runs may get them. Usually there are none, and no event is
// read.
func (rd *ProjectionReader) EarlierSteps(ctx context.Context, id event.RunID) (reads.EarlierSteps, error) {
	for tries := 0; ; tries++ {
		out, err := rd.earlierStepsOnce(ctx, id)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return out, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) earlierStepsOnce(ctx context.Context, id event.RunID) (out reads.EarlierSteps, err error) {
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
	log, runs := newEarlierLog(ctx, rd, all, all[at].Run)
	from := slices.IndexFunc(all, func(s *state.RunRead) bool { return s.Run.Ordinal >= first })
	return continuation.Find(log, runs[from:], runs[at])
}

// earlierRunsBegin returns the position of the first run that [continuation.Find] needs. needed is false if no run can have
// acted on an interrupt that was open when the current run started. It reads only interrupts and the heads of runs.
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
	// Go back from the newest run. It is not enough to reach oldestOpen, because its interrupt can repeat an older one. So the
	// search goes on until it meets a completed run.
	const allBranches = ""
	err = t.Each(ctx, allBranches, func(r *stored.Run) (goOn bool) {
		if isOlder(r.SID, oldestOpen) && r.Status == event.StatusCompleted {
			return false
		}
		first = r.Ordinal
		needed = needed || mayHaveLeftSteps(r, current, oldestResumed)
		return true
	})
	return first, needed, err
}

// mayHaveLeftSteps reports whether r can be a run like B for current: it has resumed interrupts and did not succeed, or it came
// after an interrupt that current resumes.
func mayHaveLeftSteps(r, current *stored.Run, oldestResumed stored.StreamID) bool {
	if r.SID == current.SID {
		return false
	}
	currentResumes := current.Resumes > 0
	return state.ReopensInterrupts(r) || currentResumes && isOlder(oldestResumed, r.SID)
}

// oldestInterruptedRuns returns the oldest run with an interrupt that can have been open when the current run started, and the oldest
// run with an interrupt that it resumes. Each is the current run if there is none.
func oldestInterruptedRuns(interrupts map[stored.Fingerprint]*stored.Interrupt, current *stored.Run) (oldestOpen, oldestResumed stored.StreamID) {
	oldestOpen, oldestResumed = current.SID, current.SID
	for _, i := range interrupts { // in any order
		raisedBy, resumedBy := i.RaisedBy, i.ResumedBy
		// The current run or a later one has raised this interrupt. It may have replaced an older interrupt with the same id,
		// of which nothing is stored any more. So every run can matter.
		if !isOlder(raisedBy, current.SID) {
			var beforeAllRuns stored.StreamID
			return beforeAllRuns, beforeAllRuns
		}
		// An interrupt that was closed earlier matters only if it Stays closed although its run did not succeed. Its tool can then
		// be unfinished.
		wasClosed := i.Status != event.InterruptPending && isOlder(resumedBy, current.SID)
		if wasClosed && !i.Stays {
			continue
		}
		if resumedBy == current.SID && isOlder(raisedBy, oldestResumed) {
			oldestResumed = raisedBy
		}
		if isOlder(raisedBy, oldestOpen) {
			oldestOpen = raisedBy
		}
	}
	return oldestOpen, oldestResumed
}

// isOlder reports whether the run a was created before b. Stream ids grow in order of creation.
func isOlder(a, b stored.StreamID) bool { return slices.Compare(a[:], b[:]) < 0 }
