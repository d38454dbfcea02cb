package continuation

import "github.com/runlog/runlog/event"

// Key returns the idempotency key of the step with this name, in the given run or in its retries.
//
// Normally the key follows from the run's id and the step's name. But a run that resumes an interrupt can continue a step that an
// earlier run has begun. The step must then keep its old key, so that an external service recognises the repeated request. The same
// holds for the steps inside a continued tool. steps are the continued steps, as [Find] returns them for this run.
func Key(run event.RunID, steps []event.EarlierStep, name string) string {
	// A name is a path, such as "tool:CALL#1/charge#1". Try the step itself, and then each step around it.
	for outer := name; outer != ""; outer = scopeOf(outer) {
		id, isTool := callOf(outer)
		for _, s := range steps {
			sameTool := isTool && (s.ToolCallID == id || s.OriginalID == id)
			sameStep := s.ToolCallID == "" && s.Name == outer && outer == name
			if sameTool || sameStep {
				return event.StepKey(s.RunID, s.Name+name[len(outer):])
			}
		}
	}
	return event.StepKey(run, name)
}
