package continuation

import (
	"math"
	"slices"

	"github.com/runlog/runlog/event/retries"
)

// A retry replays the step records of the failed runs. To "undo" a record means to leave it out, so that its step runs again. This file
// marks these records, one [scope] at a time: first the steps that the agent has called, then those inside a step that runs again.
//
// For example, an agent calls "fetch", which succeeds. It races "charge" against a sleep. "charge" fails, and the agent calls "log"
// and throws. The retry does this:
//
//	fetch   keeps its result
//	charge  its failure is undone. It is the "cause", and the first failure
//	sleep   is undone, too. Otherwise its time would be over by now, and it would win against "charge"
//	log     becomes optional: the agent need not call it, because the retry may take another path

// undoPlan marks the records of failed runs as undone or optional.
type undoPlan struct {
	note       retries.Note // of the retry. ByCause is false if that is from before [command.LevelEndings]
	lackedHost bool         // the run has ended only because it had no host
	report     undoReport
}

// noOuterFailure is a position after all records.
const noOuterFailure = math.MaxInt

// undo marks the records of a scope whose function runs again. causes are the steps whose failures have ended that function.
//
// A failure can cancel a step that runs in parallel, with the steps inside it. If s is the scope of such a step, outerFailure is the
// position of that failure among the records.
func (u *undoPlan) undo(s *scope, causes []*stepCall, outerFailure int) {
	progress := progressOf(s, causes, u.note)
	// reruns.chosen has the steps that run again or go on. The report notes, for example, which steps stay only by a guess.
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
	if isCause { // the failure of an inner step can have made this one throw
		innerCauses = step.inner.causes(step.thrown())
	}
	outerFailure := noOuterFailure
	if step.isCancelled() {
		outerFailure = earliestFailure
	}
	u.undo(&step.inner, innerCauses, outerFailure)
}

// becomesOptional reports whether a step began after the first undone failure, as "log" did.
func (u *undoPlan) becomesOptional(step *stepCall, firstFailure moment) bool {
	if !u.note.ByCause && step.hasFinishedStep { // under the old rules, finished work is never optional
		return false
	}
	return step.begun && step.called.after(firstFailure)
}

// mustRestartWait reports whether a step is a wait, such as the sleep, whose time must start again. Under the old rules, none does.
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
	if nothingFailed := reruns.firstFailure == never; nothingFailed && u.lackedHost {
		return false
	}
	return reruns.chosen[step] && step.result == nil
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
	for _, rec := range c.records {
		hasValue := rec.kind == success && !rec.hasEmptyValue
		isOfInnerStep := rec.name != c.name
		if !isOfInnerStep && !hasValue {
			rec.undone = true
		}
	}
}
