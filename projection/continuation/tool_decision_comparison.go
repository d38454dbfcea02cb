package continuation

import (
	"slices"

	"github.com/runlog/runlog/projection"
)

// A person approves a tool call. The run with that decision begins the tool, and fails. The interrupt is then open again, and a
// new run resumes it once more: the "present" run. It may continue the half-done tool only if its decision about the call is the
// same, and not, for example, a denial or an approval with other arguments. This file compares the decisions.
//
// Models use call ids again, so one id can mean different calls in different runs. The file therefore also finds the call that
// a run means with an id.

// sameDecision reports whether the present run has the same decision about a call as the failed run had. callID is the call's
// unique id in the transcript. Of the failed run, only the decisions count whose interrupts are open again.
func (f *toolFinder) sameDecision(failed *Run, callID string) bool {
	then, now := f.reopened(failed), f.decisions[f.present]
	if aboutCall := f.decisionsAbout(then, callID); len(aboutCall) > 0 {
		return slices.EqualFunc(aboutCall, f.decisionsAbout(now, callID), decision.equals)
	}
	// None of the failed run's interrupts names the call, so any of its decisions can have allowed it. Then it must have had a
	// decision, the present run must repeat all of them, and it must add none about this call.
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

// callMeantBy returns the call that a run means with an id. It searches from the most specific source to the most general.
func (f *toolFinder) callMeantBy(r *Run, id string) projection.Call {
	if f.replayedCalls[r][id] {
		return projection.CallOfEvent(f.transcript(r), id)
	}
	// A call that one of the resumed interrupts names, under any of its ids.
	for _, a := range f.decisions[r] {
		if call := f.callOfInterrupt(a.interrupt); a.callID != "" && (a.callID == id || call.ID == id || call.OriginalID == id) {
			return call
		}
	}
	// Another call in the transcript of a run that has raised one of these interrupts.
	for _, a := range f.decisions[r] {
		if call := projection.CallOfEvent(f.transcript(a.raisedBy), id); call.Known {
			return call
		}
	}
	// A call in the transcript up to the run before r on its branch.
	return projection.CallOfEvent(f.transcript(r.Follows), id)
}

// callOfInterrupt returns the call that an interrupt names.
func (f *toolFinder) callOfInterrupt(in *interrupt) projection.Call {
	return projection.CallOfEvent(f.transcript(in.raisedBy), in.callID)
}
