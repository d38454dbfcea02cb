package continuation

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/failedstep"
)

// This file parses one step record, so that a later run can continue its step. The main forms of a record are:
//
//	{"begin": NAME}                      the step has begun
//	{"step": NAME, "value": …}           it has succeeded
//	{"step": NAME, "error": "…"}         it has failed
//	{"step": NAME, "interrupted": true}  it was cut off
//	{"cancelled": NAME}                  the program has cancelled it
//	{"retry": NAME}                      its function begins another attempt
//
// The three forms with "step" are outcomes. A "tool" is a step that executes a model's tool call.

// recordKind is what a step record says.
type recordKind uint8

const (
	begin recordKind = iota
	cancel
	success
	failure
	interruption
)

func (k recordKind) isOutcome() bool { return k >= success }

// nameField returns the field of a record that has the step's name.
func (k recordKind) nameField() string {
	switch k {
	case begin:
		return "begin"
	case cancel:
		return "cancelled"
	}
	return "step"
}

// record is a step record without its content, which can be large.
type record struct {
	kind           recordKind
	name           string
	offset         event.Offset
	referredEvents event.Offset // the number of events directly before it that belong to it
	// resultOffset is the offset of the TOOL_CALL_RESULT that belongs to the outcome of a tool, or 0.
	resultOffset event.Offset
	// callInRun says that the step is a tool, and that this run had itself made the tool call.
	callInRun bool
	// undone says that a later run leaves this record out, so that the step runs again. An example is a failure that the program
	// has not handled: see [journal.markUndone]. If both runs resume an interrupt, this holds only if their decisions are the
	// same.
	undone bool
	// isFinal says that the step's function had succeeded, but its result could not be stored ([event.CodeResultNotStored]). The
	// function has had its effect, so the step never runs again.
	isFinal bool
}

// parseRecord returns nil if content has no known form. It also does for a "retry" record, which the callers handle themselves.
func parseRecord(content []byte, at event.Offset) *record {
	for _, k := range []recordKind{begin, success, cancel} {
		name := textOf(content, k.nameField())
		if name == "" {
			continue
		}
		r := &record{kind: k, name: name, offset: at}
		switch {
		case k != success: // only the field "step" stands for several kinds
		case isTrue(content, "interrupted"):
			r.kind = interruption
		case scan.IsString(scan.Field(content, "error")):
			r.kind = failure
			// With the field "by" or "runId", the code was only passed on from an inner step or from a child run.
			by, _ := failedstep.NamedBy(content)
			r.isFinal = textOf(content, "code") == event.CodeResultNotStored && len(by) == 0 && textOf(content, "runId") == ""
		// A success of a tool. Its result is in the event directly before the record.
		case textOf(content, "result") != "":
			r.referredEvents = min(1, at)
		// Any other success. "emitted" counts the events directly before the record that belong to the step.
		default:
			emitted, _ := strconv.ParseUint(string(scan.Field(content, "emitted")), 10, 64) // 0 if the field is missing
			r.referredEvents = min(event.Offset(emitted), at)
		}
		return r
	}
	return nil
}
