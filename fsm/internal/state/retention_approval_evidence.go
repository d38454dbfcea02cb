package state

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Run A ends with an interrupt that asks to approve a payment. Run B brings the approval, begins the payment, and fails. That
// reopens the interrupt. Now run C brings the approval again, and reads B's records to learn what has been done already. Without B,
// it could pay twice. So B is "evidence" for the interrupt, and retention keeps it.
//
// In a [stored.Interrupt], RaisingRun and RaisedBy are the id and the internal id (SID) of A. ResumedBy is the internal id of the run that
// resumes it at present. earlierRunsBegin in package project reads the evidence.

// isEvidence reports whether a run that resumes i needs the ended run r to learn what has been done already.
func (n retentionCheck) isEvidence(r *stored.Run, i *stored.Interrupt) (bool, error) {
	switch {
	case r.Status == event.StatusCompleted:
		return n.mayHaveToolResult(r, i)
	case r.SID.Order() > i.RaisedBy.Order(): // r is newer than the interrupted run, as B is
		// r counts if it has resumed an interrupt without success (ReopensInterrupts). An agent can also begin a tool without a
		// decision, so any other work counts too, unless r has itself ended with an interrupt (StatusWaiting).
		return ReopensInterrupts(r) || r.Status != event.StatusWaiting && r.Tail > startAndEnd, nil
	case r.SID == i.RaisedBy:
		return n.isResumedAgain(r, i)
	}
	return n.isOlderEvidence(r, i)
}

// startAndEnd is the number of events of a run in which nothing has happened.
const startAndEnd = 2

// mayHaveToolResult reports whether the completed run r can have the result of an interrupt's tool. Only the first completed run
// after the interrupt can. A later one has found the tool call in the state in which that first run has left it.
func (n retentionCheck) mayHaveToolResult(r *stored.Run, i *stored.Interrupt) (bool, error) {
	interrupted, err := findNamed(n.state, i.RaisingRun)
	if interrupted == nil || interrupted.Ordinal > r.Ordinal || r.Ordinal-interrupted.Ordinal > maxScannedRuns {
		return false, err
	}
	_, completed, err := n.scanBetween(interrupted, r.Ordinal)
	return !completed, err
}

// isResumedAgain reports whether an open run resumes the interrupt i of r, after an earlier run has tried that without success: C is
// open, and r is A. A pending interrupt does not keep its own run, but is purged together with it.
func (n retentionCheck) isResumedAgain(r *stored.Run, i *stored.Interrupt) (bool, error) {
	resuming := n.state.OpenRuns.BySID[i.ResumedBy]
	if resuming == nil {
		return false, nil
	}
	reopened, _, err := n.scanBetween(r, resuming.Ordinal)
	return reopened, err
}

// isOlderEvidence is isEvidence for a run from before the interrupted one.
func (n retentionCheck) isOlderEvidence(r *stored.Run, i *stored.Interrupt) (bool, error) {
	interrupted, err := findNamed(n.state, i.RaisingRun)
	if interrupted == nil { // the leader reads the interrupts before it takes the lock, so the run can be deleted by now
		return false, err
	}
	// The interrupted run is a retry that continues r. First is the start of a run's chain of retries, or "" if it is no retry.
	if r.Failed() && interrupted.First() == cmp.Or(r.First(), r.ID) {
		return true, nil
	}
	// The interrupt can repeat an older one, whose tool a failed run may have begun. So r counts if a run from r on has reopened
	// an interrupt, and no run between them has completed.
	reopened, completed, err := n.scanBetween(r, interrupted.Ordinal)
	return reopened && !completed, err
}

// maxScannedRuns limits how many runs of a thread scanBetween reads.
const maxScannedRuns = 100

// scanBetween scans the runs of r's thread from r on, and stops before the ordinal end. An ordinal is the position of a run in
// its thread. It reports whether one of these runs has reopened an interrupt, and whether one has completed.
func (n retentionCheck) scanBetween(r *stored.Run, end event.Ordinal) (reopened, completed bool, err error) {
	for at := r.Ordinal; at < min(end, r.Ordinal+maxScannedRuns); at++ {
		p, err := n.state.FindPosition(stored.Position{Thread: stored.FingerprintOf(r.Thread), Ordinal: at})
		if err != nil {
			return false, false, err
		}
		if p.Gone() {
			continue
		}
		next, err := n.state.RunOf(p.SID)
		if err != nil {
			return false, false, err
		}
		reopened, completed = reopened || ReopensInterrupts(next), completed || next.Status == event.StatusCompleted
	}
	return reopened, completed, nil
}
