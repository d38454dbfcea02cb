package projection

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// TalliedFailure says why a run has ended with a RUN_ERROR. It has only the beginning of a long text.
type TalliedFailure struct {
	Code, Message string // of the RUN_ERROR

	// The rest comes from a step record, so it is only for callers who may write to the run. If the agent has passed on the error of
	// a step, the exception is what that step has thrown.
	Exception, ExceptionMessage string
	Step                        string
}

const maxFailureTextBytes = 500

// addException takes the exception from the step record about an agent's failure. It ignores other events.
func (f *TalliedFailure) addException(raw []byte) {
	if !bytes.Contains(raw, []byte(`"failure"`)) { // saves parsing nearly all records once more
		return
	}
	cause := event.CauseOfFailure(raw)
	if cause == nil {
		return
	}
	steps := scan.Elements(scan.Field(scan.Field(raw, "event"), "by"))
	step, _ := steps.Next()
	// In JavaScript, the name of many classes is just "Error".
	f.Exception = cmp.Or(failureText(scan.Field(cause, "className")), failureText(scan.Field(cause, "name")))
	f.ExceptionMessage, f.Step = failureText(scan.Field(cause, "message")), failureText(step)
}

func (f *TalliedFailure) addError(runError *eventFields) {
	f.Code, f.Message = failureText(runError.get(fCode)), failureText(runError.get(fMessage))
}

// failureText returns the beginning of a JSON string.
func failureText(raw []byte) string {
	text := goString(raw)
	if len(text) > maxFailureTextBytes {
		return strings.ToValidUTF8(text[:maxFailureTextBytes], "") + "…"
	}
	return text
}

func (f *TalliedFailure) size() int {
	return len(f.Code) + len(f.Message) + len(f.Exception) + len(f.ExceptionMessage) + len(f.Step)
}
