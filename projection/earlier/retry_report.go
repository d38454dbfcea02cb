package earlier

import "github.com/runlog/runlog/event"

// A retry runs some failed steps again, and keeps the failures that the program has handled. Whether it has handled one is sometimes
// a guess, which the user can override with the option retryKept. This file lists the names of the affected steps, for the user and for
// the code that retries child runs.

// undoReport says what a retry does with the steps that did not succeed.
type undoReport struct {
	continued []string          // the steps that run again, or go on
	outrun    []string          // the steps without an outcome that have lost a race, or may have
	doubts    event.RetryDoubts // the steps that stay only by a guess
}

// addScope adds the steps that one function has called.
func (r *undoReport) addScope(s *scope, reruns *reruns, note event.RetryNote) {
	firstGuess := reruns.firstKeptByGuess(s)
	for _, step := range s.calls {
		class, isChosen := reruns.classes[step], reruns.chosen[step]
		r.addStep(step, class, isChosen, note.RetryKept)
		// If a failure that stays by a guess has caused a cancel, retryKept would undo that cancel, too.
		isKept := !isChosen && (class == failureHandled || class == lostRace)
		if isKept && !step.isWait && step.mayBeCancelledBy(firstGuess, never.position) {
			r.doubts.Failed = append(r.doubts.Failed, step.name)
		}
	}
}

// addStep adds a step to the lists that apply. isChosen says that it is among the [reruns].
func (r *undoReport) addStep(step *stepCall, class stepClass, isChosen, retryKept bool) {
	hasOutcome := step.failed() && !step.hasCancel()
	mayBeCancelledAgain := class == lostRace && isChosen && step.hasCancel() // only the replay shows that
	switch {
	case isChosen && (hasOutcome || class == runAgain || class == failureHandled):
		r.continued = append(r.continued, step.name)
	case class == probablyHandled || mayBeCancelledAgain:
		r.addGuess(step.name, hasOutcome, retryKept)
	case class == lostRace && step.isOpen():
		r.outrun = append(r.outrun, step.name)
	}
}

// addGuess adds a step without which the program only seems to have gone on.
func (r *undoReport) addGuess(name string, hasOutcome, retryKept bool) {
	switch {
	case retryKept:
		r.continued = append(r.continued, name)
	case hasOutcome:
		r.doubts.Failed = append(r.doubts.Failed, name)
	default:
		r.outrun = append(r.outrun, name)
		r.doubts.Open = append(r.doubts.Open, name)
	}
}
