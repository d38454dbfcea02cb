package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// A retry replays the step records of the failed runs. To "undo" a record means to leave it out, so that its step runs again. This file
// marks these records, one scope at a time. A scope is the agent's function, or the function of one step.
//
// For example, an agent calls "fetch", which succeeds. It calls "charge", which fails, then calls "log" and throws. The retry keeps
// the result of "fetch", and undoes the failure of "charge". "log" becomes optional: the agent need not call it, because the retry may
// take another path.
//
// A "position" is a record's place among the records of the failed runs. [never] comes after all of them, and stands for "no
// failure". A "wait" is a sleep or a timeout.
//
// note.ByCause is false only for a retry from before [event.LevelEndings]. Such a retry differs here in two ways: no wait starts
// again, and a step that has finished, or has a finished step inside, never becomes optional.

// undoPlan marks the records of failed runs as undone or optional.
type undoPlan struct {
	note       event.RetryNote // the options of the retry
	lackedHost bool            // the run has ended only because it had no host
	report     undoReport
}

// undo marks the records of a scope whose function runs again. causes are the steps whose failures have ended that function.
//
// A failure can cancel a step that runs in parallel, with the steps inside it. If s is the scope of a cancelled step,
// outerFailure is the position of the failure that may have caused the cancel. Otherwise it is never.position.
func (u *undoPlan) undo(s *scope, causes []*stepCall, outerFailure int) {
	// progress says what the function did after each step's outcome. reruns has the steps that run again, and their first failure.
	progress := progressOf(s, causes, u.note)
	reruns := chooseReruns(s, progress, outerFailure)
	u.report.addScope(s, reruns, u.note)
	for _, step := range s.calls {
		if reruns.chosen[step] {
			u.undoStep(step, slices.Contains(causes, step), min(outerFailure, reruns.firstFailure.position))
		}
	}
	for _, step := range s.calls {
		if u.becomesOptional(step, reruns.firstFailure) {
			step.markOptional()
		}
		if u.mustRestartWait(step, reruns, progress) {
			step.restartWait()
		}
	}
}

// undoStep undoes the failures of a step that runs again, and continues with the steps inside it.
func (u *undoPlan) undoStep(step *stepCall, isCause bool, earliestFailure int) {
	for _, rec := range step.failures {
		rec.undone = true
	}
	// If this step's failure has ended the outer function, find the inner steps whose failures have made this step throw.
	var innerCauses []*stepCall
	if isCause {
		innerCauses = step.inner.causes(step.thrown())
	}
	if step.isCancelled() {
		u.undo(&step.inner, innerCauses, earliestFailure)
	} else {
		u.undo(&step.inner, innerCauses, never.position)
	}
}

// becomesOptional reports whether the agent need not call a step again. That is so if the step has a begin record (begun), and
// was called after the first undone failure. Without ByCause, it must also have finished nothing.
func (u *undoPlan) becomesOptional(step *stepCall, firstFailure moment) bool {
	return step.begun && (u.note.ByCause || !step.hasFinishedStep) && step.called.after(firstFailure)
}

// mustRestartWait reports whether a step is a sleep or a timeout whose time must start again. Otherwise a timeout that has passed
// meanwhile would win against the step that runs again.
func (u *undoPlan) mustRestartWait(step *stepCall, reruns *reruns, progress *scopeProgress) bool {
	if !u.note.ByCause || !step.isWait {
		return false
	}
	// The time of the wait has passed. It starts again if that was after the first undone failure, unless the function is known
	// to have acted on it.
	if step.isElapsedWait() {
		return step.ended.position > reruns.firstFailure.position && !progress.hasReactedTo(step)
	}
	// A wait that is still open, or has failed, starts again. But if the run only lacked a host, nothing has failed, and its open
	// waits keep their times.
	onlyLackedHost := u.lackedHost && reruns.firstFailure == never
	return reruns.chosen[step] && step.result == nil && !onlyLackedHost
}

// markOptional marks the records of the step, and of the steps inside it.
func (c *stepCall) markOptional() {
	for _, rec := range c.records {
		rec.optional = true
	}
}

// restartWait undoes the records of a wait, so that its time starts again. But if the wait has got a value, such as a message,
// before its time was over, that result stays.
func (c *stepCall) restartWait() {
	// c.records also has the records of inner steps. These have other names, and stay.
	for _, rec := range c.records {
		hasValue := rec.kind == success && !rec.hasEmptyValue
		if rec.name == c.name && !hasValue {
			rec.undone = true
		}
	}
}
