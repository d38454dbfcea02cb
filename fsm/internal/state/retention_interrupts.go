package state

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Retention keeps the runs that an interrupt needs, as long as the interrupt can still get a decision. This file finds these
// interrupts. In retention_approval_evidence.go, isEvidence says whether one of them needs a run: a run that resumes the interrupt
// would read that run to learn what has been done already.
//
// In a [stored.Interrupt], RaisingRun and RaisedBy are the id and the internal id (SID) of the run that raised it. ResumingRun and ResumedBy
// are those of the run that resumes it.

// neededByInterrupt reports whether an open interrupt needs the run. The run's own pending interrupts count only with countOwn.
func (n retentionCheck) neededByInterrupt(r *stored.Run, countOwn bool) (bool, error) {
	interrupts, err := n.interruptsConcerning(r)
	for _, i := range interrupts {
		switch {
		case !n.isOpen(i):
		// Another run has raised the interrupt. The run that resumes it may have to read r.
		case i.RaisedBy != r.SID:
			if needed, err := n.isEvidence(r, i); needed || err != nil {
				return true, err
			}
		// r has raised the interrupt itself. While an open run resumes it, r stays even if its time is over.
		case countOwn || n.isBeingResumed(i):
			return true, nil
		}
	}
	return false, err
}

// InterruptsThatNeed returns the interrupts on which a decision could repeat an effect if the run were deleted. resuming is an
// open run that has resumed one of them, or empty. Only the FSM goroutine can call it.
func InterruptsThatNeed(s *State, r *stored.Run) (interrupts []*stored.Interrupt, resuming event.RunID, err error) {
	// timeOfDay stays 0: only isOpen reads it, so an interrupt counts here even if it has expired.
	n := retentionCheck{state: s, interrupts: s.InterruptsOf}
	all, err := n.interruptsConcerning(r)
	for _, i := range all {
		needed, err := n.isEvidence(r, i)
		if err != nil {
			return nil, "", err
		}
		if needed {
			interrupts = append(interrupts, i)
		}
	}
	if at := slices.IndexFunc(interrupts, n.isBeingResumed); at >= 0 {
		resuming = interrupts[at].ResumingRun
	}
	return interrupts, resuming, err
}

// unfinished returns the runs of a thread that are open, or have raised an open interrupt.
func (n retentionCheck) unfinished(thread event.ThreadID) (runs []*stored.Run, err error) {
	interrupts, err := n.undecided(thread)
	if err != nil {
		return nil, err
	}
	var ids []event.RunID
	for _, o := range n.state.OpenRuns.InThread(thread) {
		ids = append(ids, o.ID)
	}
	for _, i := range interrupts {
		if n.isOpen(i) {
			ids = append(ids, i.RaisingRun)
		}
	}
	for _, id := range ids {
		r, err := findNamed(n.state, id)
		if err != nil {
			return nil, err
		}
		if r != nil {
			runs = append(runs, r)
		}
	}
	return runs, nil
}

// isOpen reports whether an interrupt is being resumed, or is pending and has not expired.
func (n retentionCheck) isOpen(i *stored.Interrupt) bool {
	return n.isBeingResumed(i) || StatusAt(i, n.timeOfDay) == event.InterruptPending
}

// isBeingResumed reports whether the run that has resumed an interrupt is open. If that run fails, the interrupt opens again.
func (n retentionCheck) isBeingResumed(i *stored.Interrupt) bool {
	return n.state.OpenRuns.BySID[i.ResumedBy] != nil
}

// interruptsConcerning returns the interrupts that can need a run. No later run continues a completed run, so that gets none,
// unless it may have tool results: it can have run the tool of a pending interrupt without a decision.
func (n retentionCheck) interruptsConcerning(r *stored.Run) ([]*stored.Interrupt, error) {
	// A strict run counts its tool results in Used. In a lenient run, any event between its start and end could be one.
	mayHaveResults := r.Used > 0 || !r.Strict && r.Tail > startAndEnd
	if r.Status == event.StatusCompleted && !mayHaveResults {
		return nil, nil
	}
	return n.undecided(r.Thread)
}

// undecided returns the interrupts of a thread that can still get a decision, including expired ones. The result is sorted, so that
// each node reads the same runs.
func (n retentionCheck) undecided(thread event.ThreadID) (interrupts []*stored.Interrupt, err error) {
	t, err := n.state.FindThread(thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := n.interrupts(&t, thread)
	for _, i := range all {
		isUndecided := i.Status == event.InterruptPending || n.isBeingResumed(i)
		// The cluster can cancel an interrupt for a queued message, which is then a ResumingRun without an internal id. A retry can
		// override that cancel until a host has got the message.
		if !isUndecided && i.ResumingRun != "" && i.ResumedBy == (stored.StreamID{}) {
			by, err := findNamed(n.state, i.ResumingRun)
			if err != nil {
				return nil, err
			}
			isUndecided = by != nil && by.Thread == thread && IsUnclaimedMessage(by)
		}
		if isUndecided {
			interrupts = append(interrupts, i)
		}
	}
	slices.SortFunc(interrupts, CompareInterrupts)
	return interrupts, err
}

// interruptReader is [threadLookup.InterruptsOf], or a function that returns what the leader's search has already read.
type interruptReader func(*stored.ThreadHead, event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error)

// hasPendingInterrupt reports whether the run has a pending interrupt.
func (l *threadLookup) hasPendingInterrupt(r *stored.Run, interrupts interruptReader) (bool, error) {
	if r.Status != event.StatusWaiting {
		return false, nil
	}
	t, err := l.FindThread(r.Thread)
	if err != nil {
		return false, err
	}
	all, err := interrupts(&t, r.Thread)
	for _, i := range all {
		if i.RaisedBy == r.SID && i.Status == event.InterruptPending {
			return true, nil
		}
	}
	return false, err
}
