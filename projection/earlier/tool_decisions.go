package earlier

import (
	"slices"

	"github.com/runlog/runlog/projection"
)

// An earlier run has begun an approved tool and failed. The "present" run, which resumes the interrupt again, may continue that tool only
// if it has the same decision about the tool's call. This file finds out which call a run means with an id, and compares the decisions.

// sameDecision reports whether the present run has the same decision about a call as r had. If r has resumed no interrupt that
// names the call, all its decisions count.
func (f *toolFinder) sameDecision(r *Run, callID string) bool {
	then, now := f.reopened(r), f.decisions[f.present]
	if aboutCall := f.decisionsAbout(then, callID); len(aboutCall) > 0 {
		return slices.EqualFunc(aboutCall, f.decisionsAbout(now, callID), decision.equals)
	}
	for _, a := range then {
		if !slices.ContainsFunc(now, func(b decision) bool { return a.id == b.id && a.equals(b) }) {
			return false
		}
	}
	return len(then) > 0 && len(f.decisionsAbout(now, callID)) == 0
}

// sharesInterrupt reports whether the present run resumes an interrupt that r has resumed.
func (f *toolFinder) sharesInterrupt(r *Run) bool {
	return slices.ContainsFunc(f.decisions[r], func(a decision) bool { return f.isResumed(a.interrupt) })
}

// decisionsAbout returns the decisions whose interrupts name a call.
func (f *toolFinder) decisionsAbout(decisions []decision, callID string) []decision {
	return slices.DeleteFunc(slices.Clone(decisions), func(a decision) bool { return a.callID == "" || f.callOfInterrupt(a.interrupt).ID != callID })
}

// callMeantBy returns the call that a run means with an id. The calls of the interrupts that it has resumed come first.
func (f *toolFinder) callMeantBy(r *Run, id string) projection.Call {
	for _, a := range f.decisions[r] {
		if call := f.callOfInterrupt(a.interrupt); a.callID != "" && (a.callID == id || call.ID == id || call.OriginalID == id) {
			return call
		}
	}
	for _, a := range f.decisions[r] {
		if call := projection.CallOfEvent(f.transcript(a.raisedBy), id); call.Known {
			return call
		}
	}
	return projection.CallOfEvent(f.transcript(r.Follows), id)
}

// callOfInterrupt returns the call that an interrupt names.
func (f *toolFinder) callOfInterrupt(in *interrupt) projection.Call {
	return projection.CallOfEvent(f.transcript(in.raisedBy), in.callID)
}
