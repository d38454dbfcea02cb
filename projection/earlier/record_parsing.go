package earlier

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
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
	// undone says that the record is left out, so that its step runs again, if the later run has the same decision on the interrupt. See
	// [journal.markUndone].
	undone bool
	// isFinal says that the failure came after the step's own function had returned; see [event.CodeResultNotStored].
	isFinal bool
}

// parseRecord returns nil if content has no known form.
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
		case scan.IsString(scan.Member(content, "error")):
			r.kind = failure
			r.isFinal = textOf(content, "code") == event.CodeResultNotStored && len(causeNamesOf(content)) == 0 && textOf(content, "runId") == ""
		case textOf(content, "result") != "":
			r.referredEvents = min(1, at)
		default:
			emitted, _ := strconv.ParseUint(string(scan.Member(content, "emitted")), 10, 64) // otherwise there are none
			r.referredEvents = min(event.Offset(emitted), at)
		}
		return r
	}
	return nil
}
