package continuation

import "github.com/runlog/runlog/event/retries"

// A retry runs some failed steps again, and keeps the failures that the program has handled. Whether it has handled one is sometimes
// a guess, which the user can override with the option retryKept. This file lists the names of the affected steps, for the user and for
// the code that retries child runs.
//
// To "undo" an outcome is to leave its record out of the retry, so that the step runs again. A step has "lost a race" if the
// program ran it beside another step, and went on with the outcome of that one. Each step has a [stepClass]:
//
//   - runAgain: it runs again, or goes on.
//   - failureHandled: a later step has built on its failure.
//   - lostRace: it has lost a race.
//   - probablyHandled: one of the last two seems to apply. This is the guess.
//
// A "chosen" step is one that the retry runs again or continues. That can also be a step of another class than runAgain.

// undoReport says what a retry does with the steps that did not succeed.
type undoReport struct {
	continued  []string       // the steps that run again, or go on
	raceLosers []string       // the steps without an outcome that have lost a race, or may have
	doubts     retries.Doubts // the steps that stay only by a guess
}

// addScope adds the steps that one function has called: the agent, or the function of a step. note has the retry's options.
func (r *undoReport) addScope(s *scope, reruns *reruns, note retries.Note) {
	// The moment of the earliest failure that stays only by a guess.
	firstGuess := reruns.firstKeptByGuess(s)
	for _, step := range s.calls {
		class, isChosen := reruns.classes[step], reruns.chosen[step]
		r.addStep(step, class, isChosen, note.RetryKept)
		// If a failure that stays by a guess has caused a cancel, retryKept would undo that cancel, too. So the cancelled step is
		// also in doubt. never.position leaves out the failures of outer scopes.
		isKept := !isChosen && (class == failureHandled || class == lostRace)
		if isKept && !step.isWait && step.mayBeCancelledBy(firstGuess, never.position) {
			r.doubts.Failed = append(r.doubts.Failed, step.name)
		}
	}
}

// addStep adds a step to the lists that apply. isChosen says that it is among the [reruns].
func (r *undoReport) addStep(step *stepCall, class stepClass, isChosen, retryKept bool) {
	// A step that the program has cancelled does not count as one with a failure of its own.
	hasFailure := step.failed() && !step.hasCancelRecord()
	// The retry lets this loser of a race go on. Whether the program cancels it again shows only in the replay.
	mayBeCancelledAgain := class == lostRace && isChosen && step.hasCancelRecord()
	switch {
	case isChosen && (hasFailure || class == runAgain || class == failureHandled):
		r.continued = append(r.continued, step.name)
	case class == probablyHandled || mayBeCancelledAgain:
		r.addGuess(step.name, hasFailure, retryKept)
	case class == lostRace && step.isOpen():
		r.raceLosers = append(r.raceLosers, step.name)
	}
}

// addGuess adds a step that the program only seems to have handled or given up. With retryKept, the step runs again. Otherwise it
// stays as it is, and is reported as a doubt.
func (r *undoReport) addGuess(name string, hasFailure, retryKept bool) {
	switch {
	case retryKept:
		r.continued = append(r.continued, name)
	case hasFailure:
		r.doubts.Failed = append(r.doubts.Failed, name)
	default:
		r.raceLosers = append(r.raceLosers, name)
		r.doubts.Open = append(r.doubts.Open, name)
	}
}
