package steps

import "github.com/runlog/runlog/event"

// This file finds what a step continues. Usually, that is only what earlier hosts of its run have stored. But suppose that the user
// approves a refund, and run 2 begins to pay it and fails. The user approves again, which starts run 3. Run 2 is then an "earlier
// run", and the refund in run 3 gets its idempotency key, its attempts and its outcome.

// inherit sets the history, the origin and the idempotency key of a step.
func (t *stepCall) inherit() {
	t.history, t.origin = t.outer.history(t.local), t.outer.origin.inner(t.local)
	t.key = event.StepKey(t.origin.runID, t.origin.name)
	if t.callID != "" {
		t.inheritTool()
		return
	}
	if earlier := t.outer.execution.earlier.steps[t.name()]; earlier != nil && !t.outer.inTool {
		t.inheritOutsideTool(earlier)
	}
}

// inheritOutsideTool gives a step the key that it has had in an earlier run. It then runs again, unless the node has kept
// its outcome, or [NoRepeat] forbids that.
func (t *stepCall) inheritOutsideTool(earlier *earlierStep) {
	t.key = event.StepKey(earlier.RunID, earlier.Name)
	if t.mayRepeat && !earlier.Kept {
		return
	}
	before := earlier.histories.steps[earlier.Name]
	if before.outcome == nil && before.betweenAttempts && !before.cutOffEarlier {
		// All its attempts have ended with a failure, and another one was due.
		return
	}
	// The step gets the earlier outcome. If there is none, it must count as begun and never ended.
	t.earlierOutcome = before.outcome
	t.history.begins = max(t.history.begins, 1)
}

// inheritTool lets a tool continue the one that an earlier run has begun for its call.
func (t *stepCall) inheritTool() {
	x := t.outer.execution
	inThisRun := x.journal.history(t.name())
	earlier := x.earlier.take(t.callID)
	if earlier == nil || x.journal.isNewCall(t.callID, inThisRun) {
		return
	}
	before := earlier.histories.steps[earlier.Name]
	t.origin = origin{earlier.RunID, earlier.Name, earlier.histories}
	t.key = event.StepKey(earlier.RunID, earlier.Name)
	t.history = inThisRun.following(before)
	t.earlierOutcome = before.outcome
	t.hasResult = earlier.Answered // the transcript has a result for the call
}

// isNewCall reports whether a model has used the id of an earlier run's call for a new call, which inherits nothing. tool is the
// history of the call's step in this run.
func (j *journal) isNewCall(callID string, tool stepHistory) bool {
	if j.retriedCalls[callID] { // a failed run that this one retries has made the call
		return true
	}
	// Otherwise this run must have made the call, before it began the tool.
	callOffset, made := j.calls[callID]
	return made && (!tool.called() || callOffset < tool.firstOffset)
}
