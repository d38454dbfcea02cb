package earlier

import "slices"

// A retry runs failed steps again. But it must not repeat a step without which the program has gone on, because the program could then
// take another path than its stored steps. This file classifies the steps that one function has called. The evidence is in
// [scopeProgress], which says what the function has done after each step.
//
// The function has gone on without a step in three cases:
//
//   - It has handled the failure: "charge" fails, and the function then calls "notify", which finishes.
//   - The step has lost a race: "fast" succeeds, the function cancels "slow", and calls a further step. Python's run.race also stores
//     the loser explicitly.
//   - The step has timed out: a sleep ends while the step is open, and the function calls a further step.
//
// The records do not say which of several parallel tasks has called a step. So a timeout is always a guess. A handled failure is a
// guess, too, unless the step ran alone and the next call came directly after it.

// stepClass says what a retry does with a step.
type stepClass uint8

const (
	stepDone        stepClass = iota // it has finished, or can never run again
	failureHandled                   // its failure stays, because a later step has built on it
	lostRace                         // it has lost a race, and does not run again
	probablyHandled                  // it seems handled, or to have lost a race. Only the option RetryKept runs it again
	runAgain                         // it runs again, or goes on
)

// classify decides what a retry does with a step. The first case that applies wins.
func (p *scopeProgress) classify(step *stepCall) stepClass {
	switch {
	case step.hasFinalFailure():
		// The step's function has returned and had its effect, but its result could not be stored. So it must never run again.
		return stepDone
	case slices.Contains(p.causes, step):
		// Its failure has ended the function that called it.
		return runAgain
	case step.inherited, step.hasSucceeded():
		// The step has succeeded, or is inherited: a tool that has already failed in an earlier attempt of the calling function.
		return stepDone
	case step.isGivenUp():
		// The program has stored that the step lost a race, and cannot wait for its outcome any more.
		return lostRace
	case step.failed() && p.lastFinishedCall.after(step.ended):
		return p.classifyHandled(step)
	case step.isCancelled():
		return p.classifyCancelled(step)
	case p.seemsTimedOut(step), step.lostTo.hasSucceeded():
		// lostTo is the winner of the step's race, or nil. Here the program can still wait for the loser.
		return probablyHandled
	}
	return runAgain
}

// classifyHandled classifies a failed step after which the function has called another step that has finished.
func (p *scopeProgress) classifyHandled(step *stepCall) stepClass {
	if step.isCancelled() {
		if p.classifyCancelled(step) == lostRace {
			return lostRace
		}
		return failureHandled
	}
	ranAloneBeforeNextCall := p.followedByCall[step] && !p.ranInParallel[step]
	// The failure of a tool is handled, because a model has got it as a result. A package step is bookkeeping of runlog's client
	// library, and has no effect.
	if ranAloneBeforeNextCall || isToolStep(step.name) || isPackageStep(step.name) {
		return failureHandled
	}
	return probablyHandled
}

// classifyCancelled classifies a cancelled step. It can have lost a race to the step whose outcome came before the cancel.
// hasCancelRecord says that the cancel has a record of its own, so that its moment is known.
func (p *scopeProgress) classifyCancelled(step *stepCall) stepClass {
	winner := step.cancelledAfter
	hasRaced := winner.hasSucceeded() && !step.called.after(winner.ended)
	switch {
	case !hasRaced:
		return runAgain
	case step.hasCancelRecord() && p.lastCall.after(step.ended):
		return lostRace
	// The step's Go context was cancelled. Its record does not say whether the last call came after that.
	case !step.hasCancelRecord() && p.lastCall.after(winner.ended):
		return probablyHandled
	}
	return runAgain
}

// seemsTimedOut reports whether a sleep has ended while the step was open, and the function has then called another step.
func (p *scopeProgress) seemsTimedOut(step *stepCall) bool {
	// Only a required step can time out: one that has begun, and that no retry has made optional. A sleep (isWait) cannot.
	if !step.isRequired || step.isWait {
		return false
	}
	// The retry's [event.RetryNote] says which rules the cluster had when the retry was created. With the older flag ByCause, only
	// a sleep that began together with the step counts as its timeout. With the newer flag ByCancel, other sleeps count, too.
	return p.note.ByCause && p.outlastsOwnTimeout(step) || p.note.ByCancel && p.outlastsAnyTimeout(step)
}

// outlastsOwnTimeout checks the first sleep to end among those that began together with the step. Steps began together if the
// function had got the same number of outcomes (called.results) when it called them.
func (p *scopeProgress) outlastsOwnTimeout(step *stepCall) bool {
	timeout, ok := p.firstTimeouts[step.called.results]
	return ok && p.lastCall.after(timeout) && step.isOpenAt(timeout)
}

// outlastsAnyTimeout also checks the sleeps that began before or after the step, such as one timeout around several steps.
func (p *scopeProgress) outlastsAnyTimeout(step *stepCall) bool {
	// The list has the positions, among all records, of the sleeps' ends that a call has directly followed. Find the first one
	// after the step's call.
	next, _ := slices.BinarySearch(p.timeoutsBeforeCalls, step.called.position)
	return next < len(p.timeoutsBeforeCalls) && step.isOpenAt(moment{position: p.timeoutsBeforeCalls[next]})
}
