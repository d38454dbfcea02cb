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

// undoPlan marks the records of failed runs as undone or optional.
type undoPlan struct {
	note       event.RetryNote // the options of the retry
	lackedHost bool            // the run has ended only because it had no host
	report     undoReport
}

// undo marks the records of a scope whose function runs again. causes are the steps whose failures have ended that function. If the
// step around the scope was cancelled, outerFailure is the position of the failure that may have caused that. Otherwise it is
// never.position.
func (u *undoPlan) undo(s *scope, causes []*stepCall, outerFailure int) {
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

// becomesOptional reports whether a step was called after the first undone failure. Without ByCause, a step that has finished, or has
// a finished step inside, is never optional.
func (u *undoPlan) becomesOptional(step *stepCall, firstFailure moment) bool {
	return step.begun && (u.note.ByCause || !step.hasFinishedStep) && step.called.after(firstFailure)
}

// mustRestartWait reports whether a step is a sleep or a timeout whose time must start again. Otherwise a timeout that has passed
// meanwhile would win against the step that runs again.
func (u *undoPlan) mustRestartWait(step *stepCall, reruns *reruns, progress *scopeProgress) bool {
	if !u.note.ByCause || !step.isWait {
		return false
	}
	if step.isElapsedWait() {
		return step.ended.position > reruns.firstFailure.position && !progress.hasReactedTo(step)
	}
	onlyLackedHost := u.lackedHost && reruns.firstFailure == never // such a run keeps its open waits
	return reruns.chosen[step] && step.result == nil && !onlyLackedHost
}

// markOptional marks the records of the step, and of the steps inside it.
func (c *stepCall) markOptional() {
	for _, rec := range c.records {
		rec.optional = true
	}
}

// restartWait undoes the records of a wait. A value that has ended the wait before its time stays.
func (c *stepCall) restartWait() {
	for _, rec := range c.records {
		hasValue := rec.kind == success && !rec.hasEmptyValue
		if rec.name == c.name && !hasValue {
			rec.undone = true
		}
	}
}
