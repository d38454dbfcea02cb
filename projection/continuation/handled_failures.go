package continuation

import "slices"

// A retry runs failed steps again. But it must not repeat a step without which the program has gone on, because the program could then
// take another path than its stored steps. This file classifies the steps of one function. It has gone on in three cases:
//
//   - It has handled the failure: "charge" fails, and the function then calls "notify", which finishes.
//   - The step has lost a race: "fast" succeeds, the function cancels "slow", and calls a further step. Python's run.race also stores
//     the winner in a record, from which the loser gets lostTo.
//   - The step has timed out: a sleep ends while the step is open, and the function calls a further step.
//
// The records do not say which of several parallel tasks has called a step. So some of this is only a guess.

// stepClass says what a retry does with a step.
type stepClass uint8

const (
	stepDone        stepClass = iota // it has finished, or can never run again
	failureHandled                   // its failure stays, because a later step has built on it
	lostRace                         // it has lost a race, and does not run again
	probablyHandled                  // it seems handled, or to have lost a race. It runs again only if the user says so
	runAgain                         // it runs again, or goes on
)

// classify decides what a retry does with a step. The first case that applies wins. p.lastCall is when the function has last
// called a step, and p.lastFinishedCall is its last call that has led to a finished step.
func (p *scopeProgress) classify(step *stepCall) stepClass {
	switch {
	case step.hasFinalFailure(): // it has had its effect, and only its result could not be stored
		return stepDone
	case slices.Contains(p.causes, step): // its failure has ended the function
		return runAgain
	case step.hasSucceeded():
		return stepDone
	case step.inherited: // a tool that has failed in an earlier attempt of the function
		return stepDone
	case step.isGivenUp(): // it has lost a stored race, and the program cannot wait for it any more
		return lostRace
	case step.failed() && p.lastFinishedCall.after(step.ended): // "charge"
		return p.classifyHandled(step)
	case step.isCancelled(): // "slow"
		return p.classifyCancelled(step)
	case p.seemsTimedOut(step):
		return probablyHandled
	case step.lostTo.hasSucceeded(): // it has lost a stored race, but the program can still wait for it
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
	switch {
	// followedByCall: a call came directly after the step's outcome. ranInParallel: the step has overlapped with another one.
	case p.followedByCall[step] && !p.ranInParallel[step]: // no other task can have made the next call
		return failureHandled
	case isToolStep(step.name): // a model has got the failure as a result
		return failureHandled
	case isPackageStep(step.name): // the bookkeeping of a client library has no effect
		return failureHandled
	}
	return probablyHandled
}

// classifyCancelled classifies a cancelled step. It has lost a race if the cancel followed the success of a parallel step, and the
// function has then called a further step.
func (p *scopeProgress) classifyCancelled(step *stepCall) stepClass {
	winner := step.cancelledAfter // the step with the last outcome before the cancel, or nil
	if !winner.hasSucceeded() || step.called.after(winner.ended) {
		return runAgain
	}
	if step.hasCancelRecord() {
		if p.lastCall.after(step.ended) {
			return lostRace
		}
		return runAgain
	}
	// The step's Go context was cancelled, and no record says when. So the winner's end must stand in for that moment.
	if p.lastCall.after(winner.ended) {
		return probablyHandled
	}
	return runAgain
}
