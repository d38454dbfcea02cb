package continuation

// This file chooses which steps of one scope a retry runs again. A scope is the agent's function, or the function of one step. There are
// two rounds:
//
//  1. The open steps, and the failed steps that the program has not handled: see [scopeProgress.classify].
//  2. The steps that the program can have cancelled because of one of these failures.
//
// A position is an index among the run's step records, and a [moment] is a point in a scope's history, with its position.

// reruns has the steps of one scope that run again, or go on.
type reruns struct {
	chosen       map[*stepCall]bool
	firstFailure moment                  // the earliest failure of a chosen step, or [never]
	classes      map[*stepCall]stepClass // of all steps of the scope
}

// chooseReruns chooses among the steps of s. outerFailure is the position of a failure in a scope around s, which can have
// cancelled steps in s: see [undoPlan.undo].
func chooseReruns(s *scope, progress *scopeProgress, outerFailure int) *reruns {
	r := &reruns{chosen: map[*stepCall]bool{}, firstFailure: never, classes: make(map[*stepCall]stepClass, len(s.calls))}
	for _, step := range s.calls {
		class := progress.classify(step)
		r.classes[step] = class
		// A step that only seems to be handled normally keeps its outcome. With the retry's option RetryKept, it runs again, too.
		isGuessOverridden := class == probablyHandled && progress.note.RetryKept
		if class == runAgain || step.isOpen() || isGuessOverridden {
			r.add(step)
		}
	}
	// A retry that an older version has created lacks ByCancel, and so has no second round.
	if progress.note.ByCancel {
		r.addCancelledSteps(s, outerFailure)
	}
	return r
}

// addCancelledSteps adds each step whose cancel a failure can have caused. For example, A fails, and the program cancels B. If A
// succeeds in the retry, the program waits for B. A step whose cancel is replayed never returns, so B must run again.
//
// The guess can be wrong: B can have been cancelled because it lost a race. The program then cancels B again during the replay,
// before B starts.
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
