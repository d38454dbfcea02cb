package projection

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/failedstep"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// TalliedFailure says why a run has ended with a RUN_ERROR. It has only the beginning of a long text.
type TalliedFailure struct {
	Code, Message string // of the RUN_ERROR

	// The rest comes from step records, so it is only for callers who may write to the run. If the agent has passed on the error of
	// a step, the exception is what that step has thrown.
	Exception, ExceptionMessage string
	// Step is the full name of the step whose error has ended the run. StepLabel is what that step has in common with those of
	// other runs: see [failedstep.Label].
	Step, StepLabel string
}

const maxFailureTextBytes = 500

// failureTallier computes a [TalliedFailure].
type failureTallier struct {
	failure  TalliedFailure
	steps    failedstep.Finder
	hasError bool
}

// addStepRecord takes the exception from the record about an agent's failure, and keeps what tells its step.
func (t *failureTallier) addStepRecord(raw []byte) {
	t.steps.Add(raw)
	if !bytes.Contains(raw, []byte(`"failure"`)) { // saves parsing nearly all records once more
		return
	}
	if cause := childrun.CauseOfFailure(raw); cause != nil {
		// In JavaScript, the name of many classes is just "Error".
		t.failure.Exception = failureText(cmp.Or(jsonbytes.GoString(scan.Field(cause, "className")), jsonbytes.GoString(scan.Field(cause, "name"))))
		t.failure.ExceptionMessage = failureText(jsonbytes.GoString(scan.Field(cause, "message")))
	}
}

// addError reads the RUN_ERROR. toolOf returns the name of a call's tool, or "".
func (t *failureTallier) addError(f *agui.Event, toolOf func(callID string) string) {
	runError := event.RunError{Code: jsonbytes.GoString(f.Get(agui.FieldCode)), Message: jsonbytes.GoString(f.Get(agui.FieldMessage))}
	step := t.steps.Step(runError)
	runError = ShortError(runError)
	t.hasError, t.failure.Code, t.failure.Message = true, runError.Code, runError.Message
	t.failure.Step, t.failure.StepLabel = failureText(step.Name), failureText(failedstep.Label(step.Name, toolOf))
	if t.failure.Exception == "" && t.failure.ExceptionMessage == "" { // old hosts have stored no exception
		t.failure.ExceptionMessage = failureText(step.Error)
	}
}

// result returns nil unless the run has ended with a RUN_ERROR.
func (t *failureTallier) result() *TalliedFailure {
	if !t.hasError {
		return nil
	}
	return new(t.failure)
}

// ShortError returns the error of a run as lists and statistics have it. Apply stores the result, so a change needs a new level.
func ShortError(e event.RunError) event.RunError {
	return event.RunError{Code: failureText(e.Code), Message: failureText(e.Message)}
}

// MayBeShortened reports whether an error from [ShortError] can lack the end of a text.
func MayBeShortened(e event.RunError) bool {
	return strings.HasSuffix(e.Code, ellipsis) || strings.HasSuffix(e.Message, ellipsis)
}

const ellipsis = "…"

// failureText returns the beginning of a text.
func failureText(text string) string {
	if len(text) > maxFailureTextBytes {
		return strings.ToValidUTF8(text[:maxFailureTextBytes], "") + ellipsis
	}
	return text
}

func (f *TalliedFailure) size() int {
	return len(f.Code) + len(f.Message) + len(f.Exception) + len(f.ExceptionMessage) + len(f.Step) + len(f.StepLabel)
}
