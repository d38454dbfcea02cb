package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// Before a retry runs a failed step again, it must know whether the program has gone on without that step. This file collects the
// evidence: what one function has done after the ends of its steps. handled_failures.go draws the conclusions.
//
// A "call" is the call of a step. An outcome is a step's result or failure. A "timeout" is a sleep that has come to its time.
// A [moment] is a point in the function's history. It has a position among the run's step records, and the number of outcomes
// that the function had got by then (results).
//
// Two flags in the retry's note matter here. Retries that older versions have created lack them:
//
//   - With ByCause, a step that was called after the function had thrown never counts in lastFinishedCall.
//   - With ByCancel, a call or a cancel directly after an outcome shows that the function has reacted to it (hasReactedTo).

// scopeProgress is what the function of a scope has done after the ends of its steps.
type scopeProgress struct {
	note   event.RetryNote // the options of the retry
	causes []*stepCall     // the steps whose failures have ended the function, the earliest first

	lastCall         moment // the latest call before the function's end
	lastFinishedCall moment // the latest call that has led to a finished step

	followedByCall   map[*stepCall]bool // a call came directly after the outcome of this step
	followedByCancel map[*stepCall]bool // another step was cancelled directly after the outcome of this one, or has lost to it
	ranInParallel    map[*stepCall]bool // this step has overlapped with another one

	// The end of the first timeout among the steps that began together. Steps began together if the function had got the same
	// number of outcomes at their calls. That number is the key.
	firstTimeouts map[int]moment
	// The sorted positions of the timeouts after which a call came directly. The function may have stopped waiting for a step
	// that was still open at such a position.
	timeoutsBeforeCalls []int
}

// progressOf collects what the function of s has done.
func progressOf(s *scope, causes []*stepCall, note event.RetryNote) *scopeProgress {
	p := &scopeProgress{
		note: note, causes: causes, ranInParallel: s.overlappingSteps(),
		followedByCall: map[*stepCall]bool{}, followedByCancel: map[*stepCall]bool{}, firstTimeouts: map[int]moment{},
	}
	for _, step := range s.calls {
		// hasFinishedStep says that this step, or one inside it, has finished.
		if step.hasFinishedStep && !p.isCalledAfterFailure(step) {
			p.lastFinishedCall = p.lastFinishedCall.orLater(step.called)
		}
		// Two kinds of calls show no progress. An earlier retry has made the call optional (not isRequired), so the program need
		// not repeat it. Or the function had thrown already (afterThrow).
		if step.isRequired && !step.afterThrow {
			p.lastCall = p.lastCall.orLater(step.called)
			p.followedByCall[s.outcomeBefore(step.called)] = true
		}
		if step.isElapsedWait() {
			p.addTimeout(step)
		}
		// lostTo is the winner of the step's race. cancelledAfter is the step with the last outcome before this one's cancel.
		// Both can be nil, which only adds the key nil.
		p.followedByCancel[step.lostTo] = true
		p.followedByCancel[step.cancelledAfter] = true
	}
	for _, step := range s.outcomes {
		if step.isElapsedWait() && p.followedByCall[step] {
			p.timeoutsBeforeCalls = append(p.timeoutsBeforeCalls, step.ended.position)
		}
	}
	slices.Sort(p.timeoutsBeforeCalls)
	return p
}

// isCalledAfterFailure reports whether a step was called after the function had thrown, or after the failure that has ended it.
func (p *scopeProgress) isCalledAfterFailure(step *stepCall) bool {
	return p.note.ByCause && step.afterThrow || len(p.causes) > 0 && step.called.after(p.causes[0].ended)
}

func (p *scopeProgress) addTimeout(sleep *stepCall) {
	first, ok := p.firstTimeouts[sleep.called.results]
	if !ok || sleep.ended.position < first.position {
		p.firstTimeouts[sleep.called.results] = sleep.ended
	}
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
	var longest *stepCall // of the earlier calls, the one that ends last
	for _, c := range calls {
		if longest != nil && longest.isOpenAt(c.called) {
			overlaps[longest], overlaps[c] = true, true
		}
		// c ends later than longest. A step that is still open ends last of all.
		if longest == nil || !longest.isOpen() && c.isOpenAt(longest.ended) {
			longest = c
		}
	}
	return overlaps
}
