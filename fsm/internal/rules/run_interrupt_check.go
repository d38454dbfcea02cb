package rules

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/stored"
)

// The checks of a decision. Run A has ended with an interrupt, and the RUN_STARTED of a later run B brings the decision in its
// input.resume. B is refused unless the interrupt is pending, and B meets its terms: until when, by whom and how it can be resumed.
//
// In the [stored.Interrupt], RaisedBy is the internal id (SID) of A. Once B is accepted,
// ResumingRun is its id, and ResumedBy its internal id.

// checkDecisions checks all decisions in the events of r. sender is the credential of the request, or nil without access control.
func checkDecisions(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) (event.Refusal, error) {
	thread := r.Thread
	var all map[stored.Fingerprint]*stored.Interrupt
	seen := make(map[string]bool)
	for n := range events {
		d := events[n].Header.Dialogue
		if d == nil || len(d.Decisions) == 0 {
			continue
		}
		if all == nil {
			t, err := tx.state.FindThread(thread)
			if err != nil {
				return nil, err
			}
			if all, err = tx.state.InterruptsOf(&t, thread); err != nil {
				return nil, err
			}
		}
		for at, resume := range d.Decisions {
			i := all[stored.FingerprintOf(resume.InterruptID)]
			if i == nil {
				return &event.InterruptNotPending{InterruptID: resume.InterruptID}, nil
			}
			if refusal, err := checkResumable(tx, r, events[n].Raw, i, resume, sender); refusal != nil || err != nil {
				return refusal, err
			}
			switch {
			case seen[i.ID]:
				return &event.InvalidEvent{Index: n, Reason: "input.resume answers one interrupt twice"}, nil
			case i.Terms.ExpectsApproval && !resume.Cancelled && !interrupts.DecisionIsClear(&events[n], i.ID):
				return &event.InvalidEvent{Index: n, Reason: "input.resume[" + strconv.Itoa(at) + "] " + needsDecision}, nil
			}
			seen[i.ID] = true
		}
	}
	return nil, nil
}

const needsDecision = `answers a question that expects an approval, so its payload must be {"approved":true} or {"approved":false}`

// checkResumable checks one decision, resume, on the interrupt i. started is the event that has it.
func checkResumable(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt, resume event.DecisionRef, sender *event.Sender) (event.Refusal, error) {
	mayRepeat, err := repeatsDecision(tx, r, started, i)
	if err != nil {
		return nil, err
	}
	late, err := comesLate(tx, r, i, resume)
	switch {
	case err != nil:
		return nil, err
	case i.Status != event.InterruptPending && !mayRepeat:
		return &event.InterruptNotPending{InterruptID: i.ID, Status: i.Status, ByRunID: i.ResumingRun}, nil
	// The interrupt needs a credential with write. Any other credential may only cancel it, without a payload.
	case i.Terms.NeedsWrite && sender != nil && !sender.Writes && (!resume.Cancelled || interrupts.DecisionHasPayload(started, i.ID)):
		return &event.DecisionForbidden{InterruptID: i.ID, Needs: event.Grant{May: []event.Verb{event.MayWrite}, Thread: r.Thread}}, nil
	case late:
		return &event.InterruptNotPending{InterruptID: i.ID, Status: event.InterruptExpired}, nil
	}
	return nil, nil
}

// repeatsDecision reports whether r is a retry that may bring its decision although the interrupt is closed.
func repeatsDecision(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt) (bool, error) {
	if tx.level < command.LevelEndings || r.RetryOf() == "" {
		return false, nil
	}
	switch {
	case i.ResumingRun == "": // no run has decided
		return interruptedChildGaveUp(tx, i)
	case i.ResumedBy == (stored.StreamID{}): // no event has a decision: the cluster has cancelled the interrupt for a queued message
		return overridesDismissal(tx, r, started, i)
	}
	// An earlier run has decided, and the interrupt has stayed closed. Only a retry in that run's chain may repeat the decision.
	decider, gone, err := existingRun(tx, i.ResumingRun)
	if gone != nil || err != nil {
		return false, err
	}
	chainStart := r.First()
	return decider.SID == i.ResumedBy && (decider.ID == chainStart || decider.First() == chainStart), nil
}

// comesLate reports whether a decision must be refused because its interrupt has expired.
func comesLate(tx *transaction, r *stored.Run, i *stored.Interrupt, resume event.DecisionRef) (bool, error) {
	switch {
	case !i.Terms.Expired(tx.clock().TimeOfDay()):
		return false, nil
	case r.RetryOf() != "": // a retry may repeat the decision of the run that it retries
		return false, nil
	case resume.Cancelled: // a user may still cancel the interrupt, unless that would continue a child whose call has failed
		return interruptedChildGaveUp(tx, i)
	}
	return true, nil
}

// interruptedChildGaveUp reports whether the run that raised i is a child whose call has failed, because no decision came in time.
func interruptedChildGaveUp(tx *transaction, i *stored.Interrupt) (bool, error) {
	interrupted, err := tx.state.RunOf(i.RaisedBy)
	return err == nil && interrupted.Undecided(), err
}
