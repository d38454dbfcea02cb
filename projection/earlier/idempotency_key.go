package earlier

import "github.com/runlog/runlog/event"

// Key returns the idempotency key of a step in the run with that id, or in its retries. steps are what [Find] returns for this
// run. A step that continues one of them has the key that it had there.
func Key(run event.RunID, steps []event.EarlierStep, name string) string {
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
