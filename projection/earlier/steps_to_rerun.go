package earlier

// This file chooses which steps of one scope a retry runs again. A scope is the agent's function, or the function of one step. There are
// two rounds:
//
//  1. The open steps, and the failed steps that the program has not handled: see [scopeProgress.classify].
//  2. The steps that the program can have cancelled because of one of these failures.

// reruns has the steps of one scope that run again, or go on.
type reruns struct {
	chosen       map[*stepCall]bool
	firstFailure moment                  // the earliest failure of a chosen step, or [never]
	classes      map[*stepCall]stepClass // of all steps of the scope
}

// chooseReruns chooses among the steps of s. outerFailure is the position of a failure in a scope around s: see [undoPlan.undo].
func chooseReruns(s *scope, progress *scopeProgress, outerFailure int) *reruns {
	r := &reruns{chosen: map[*stepCall]bool{}, firstFailure: never, classes: make(map[*stepCall]stepClass, len(s.calls))}
	for _, step := range s.calls {
		class := progress.classify(step)
		r.classes[step] = class
		isGuessOverridden := class == probablyHandled && progress.note.RetryKept
		if class == runAgain || step.isOpen() || isGuessOverridden {
			r.add(step)
		}
	}
	if progress.note.ByCancel {
		r.addCancelledSteps(s, outerFailure)
	}
	return r
}

// addCancelledSteps adds each step whose cancel a failure can have caused. A cancel that stays must happen again, or the run diverges.
// If the step has lost a race after all, the replay lets the program cancel it before it starts.
func (r *reruns) addCancelledSteps(s *scope, outerFailure int) {
	for _, step := range s.calls {
		if r.classes[step] != stepDone && step.mayBeCancelledBy(r.firstFailure, outerFailure) {
			r.add(step)
		}
	}
}

func (r *reruns) add(step *stepCall) {
	r.chosen[step] = true
	if step.failed() && step.ended.position < r.firstFailure.position {
		r.firstFailure = step.ended
	}
}

// firstKeptByGuess returns the earliest end of a step that is not chosen only because it seems to be handled, or [never].
func (r *reruns) firstKeptByGuess(s *scope) moment {
	first := never
	for _, step := range s.calls {
		if r.classes[step] == probablyHandled && !r.chosen[step] && step.ended.position < first.position {
			first = step.ended
		}
	}
	return first
}
