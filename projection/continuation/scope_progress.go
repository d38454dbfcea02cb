package continuation

import (
	"slices"

	"github.com/runlog/runlog/event/retries"
)

// Before a retry runs a failed step again, it must know whether the program has gone on without that step. This file collects the
// evidence for one function, which is that of the agent or of a step.
//
// For example, "charge" fails. The function calls "notify", which finishes, and then "ship", which stays open. So "charge" is
// followedByCall, lastFinishedCall is the moment at which "notify" was called, and lastCall is that of "ship".
//
// The retry's note turns on newer rules: ByCause those for the step that has made the agent throw, and ByCancel those for cancels
// and races.

// scopeProgress is what the function of a scope has done after the ends of its steps.
type scopeProgress struct {
	note   retries.Note // says which rules apply. A retry that an older version has created lacks ByCancel, or ByCause too
	causes []*stepCall  // the steps whose failures have ended the function, the earliest first

	lastCall         moment // the latest call before the function's end
	lastFinishedCall moment // the latest call that has led to a finished step

	followedByCall   map[*stepCall]bool // a call came directly after the outcome of this step
	followedByCancel map[*stepCall]bool // another step was cancelled directly after the outcome of this one, or has lost to it
	ranInParallel    map[*stepCall]bool // this step has overlapped with another one

	sleeps sleepEnds // when the function's sleeps have run out, for step_timeouts.go
}

// progressOf collects what the function of s has done.
func progressOf(s *scope, causes []*stepCall, note retries.Note) *scopeProgress {
	p := &scopeProgress{
		note: note, causes: causes, ranInParallel: s.overlappingSteps(),
		followedByCall: map[*stepCall]bool{}, followedByCancel: map[*stepCall]bool{},
	}
	for _, step := range s.calls {
		p.addCall(s, step)
		if winner := step.lostTo; winner != nil {
			p.followedByCancel[winner] = true
		}
		if before := step.cancelledAfter; before != nil {
			p.followedByCancel[before] = true
		}
	}
	p.sleeps = sleepEndsOf(s, p.followedByCall)
	return p
}

// addCall records the progress that the call of a step shows.
func (p *scopeProgress) addCall(s *scope, step *stepCall) {
	if step.hasFinishedStep && !p.isCalledAfterFailure(step) { // it, or a step inside it, has finished
		p.lastFinishedCall = p.lastFinishedCall.orLater(step.called)
	}
	// A call shows no progress if an earlier retry has made it optional, or if the function had thrown already.
	if step.isRequired && !step.afterThrow {
		p.lastCall = p.lastCall.orLater(step.called)
		p.followedByCall[s.outcomeBefore(step.called)] = true
	}
}

// isCalledAfterFailure reports whether a step was called after the function had thrown, or after the failure that has ended it.
func (p *scopeProgress) isCalledAfterFailure(step *stepCall) bool {
	if p.note.ByCause && step.afterThrow {
		return true
	}
	return len(p.causes) > 0 && step.called.after(p.causes[0].ended)
}

// hasReactedTo reports whether the function is known to have acted on the outcome of a step.
func (p *scopeProgress) hasReactedTo(step *stepCall) bool {
	return p.note.ByCancel && (p.followedByCall[step] || p.followedByCancel[step])
}

// overlappingSteps returns the steps that were open together with another one. Waits for a time and optional steps do not count.
func (s *scope) overlappingSteps() map[*stepCall]bool {
	calls := slices.DeleteFunc(slices.Clone(s.calls), func(c *stepCall) bool { return !c.isRequired || c.isWait })
	slices.SortFunc(calls, func(a, b *stepCall) int { return a.called.position - b.called.position })
	overlaps := map[*stepCall]bool{}
	var lastToEnd *stepCall // among the calls before c
	for _, c := range calls {
		if lastToEnd != nil && lastToEnd.isOpenAt(c.called) {
			overlaps[lastToEnd], overlaps[c] = true, true
		}
		if lastToEnd == nil || c.outlasts(lastToEnd) {
			lastToEnd = c
		}
	}
	return overlaps
}

// outlasts reports whether c ends later than other. A step that is still open ends last of all.
func (c *stepCall) outlasts(other *stepCall) bool { return !other.isOpen() && c.isOpenAt(other.ended) }
