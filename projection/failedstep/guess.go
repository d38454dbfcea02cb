package failedstep

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// guess returns the step that has probably ended a run whose records do not say it, or "". That is the last failed step whose
// error the exception quotes. Without one, it is a failed step after which no other began, in two cases:
//
//   - Old hosts have stored no exception, and their RUN_ERROR hides it.
//   - The step is a model call. The provider's library gets its failure as a response, and throws an error with other words.
func (f *Finder) guess(runError event.RunError) string {
	text := runError.Message
	if f.thrown != nil {
		text = f.thrown.text
	}
	for _, s := range slices.Backward(f.failures) {
		if s.text != "" && strings.Contains(text, s.text) {
			return s.name
		}
	}
	if len(f.failures) == 0 {
		return ""
	}
	last := f.failures[len(f.failures)-1]
	isHidden := f.thrown == nil && runError.Code == "agent_failed"
	if !last.isFollowed && (isHidden || f.thrown != nil && isModelCall(last.name)) {
		return last.name
	}
	return ""
}

// isModelCall reports whether a step has a name such as "plan#1/model:DIGEST#1", as a request of the durable fetch has.
func isModelCall(name string) bool {
	return strings.HasPrefix(name[strings.LastIndexByte(name, '/')+1:], "model:")
}
