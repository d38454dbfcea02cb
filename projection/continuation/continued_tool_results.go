package continuation

import (
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A tool call needs a result in the transcript. If a run continues the step of a tool, this file says which result the call gets.
//
// For example, run A resumes the approval of the call c1, begins the step "tool:c1#1", and fails. Run B resumes the same interrupt:
//
//   - If A has stored the step's outcome, that is the result of c1.
//   - If A has stored none and B approves c1 too, c1 gets no result yet. The tool runs again.
//   - If A has stored none and B has another decision, such as a denial, the tool must not run again. It ends as interrupted.

// lacksStoredResult reports whether the step is a tool that has stored a TOOL_CALL_RESULT which the transcript lacks.
func (s mergedStep) lacksStoredResult() bool {
	return s.outcome != nil && s.outcome.hasResultEvent() && s.isTool() && !s.call.Answered
}

func (e entry) hasResultEvent() bool { return e.resultOffset != 0 }

// mustNotRunAgain reports whether a tool was cut off, and the decision about its call has changed since.
func (s mergedStep) mustNotRunAgain() bool { return s.outcome == nil && !s.mayContinue() }

// addToolCall adds the call that the tool s executes, and its result if the transcript lacks one.
func (x *excerpt) addToolCall(out *event.EarlierStep, s mergedStep) {
	out.ToolCallID, out.Answered = s.call.ID, s.call.Answered
	if s.call.OriginalID != s.call.ID { // the model has reused an id, and the transcript has made it unique
		out.OriginalID = s.call.OriginalID
	}
	if s.mustNotRunAgain() {
		out.Records = append(out.Records, event.EarlierRecord{Event: fmt.Appendf(nil, `{"step":%s,"interrupted":true}`, quote(out.Name))})
	}
	if !s.call.Answered {
		out.Result = x.missingResult(s)
	}
}

// missingResult returns the TOOL_CALL_RESULT for a call that has none, or nil if the host makes it.
func (x *excerpt) missingResult(s mergedStep) json.RawMessage {
	// s has one part for each earlier run with records of the step.
	lastRun := s.parts[len(s.parts)-1].run
	switch {
	case s.mustNotRunAgain():
		return interruptedResult(s.call.ID, lastRun)
	case s.outcome == nil: // the tool runs again
		return nil
	case !hidesOutput(s.outcome.name):
		return x.resultOf(s.call.ID, *s.outcome)
	}
	// Middleware of TanStack AI can still change or hide the stored value, so that must not become the result. The host's adapter
	// makes the result from it, but only if the decision is the same.
	if s.outcome.part.sameDecision {
		return nil
	}
	return interruptedResult(s.call.ID, lastRun)
}

// resultOf returns the TOOL_CALL_RESULT for the outcome of a tool. If its run has none, it is made from the record.
func (x *excerpt) resultOf(callID string, outcome entry) json.RawMessage {
	switch {
	case outcome.hasResultEvent():
		return x.events[eventRef{outcome.part.run, outcome.resultOffset}]
	case outcome.kind == interruption:
		return interruptedResult(callID, outcome.part.run)
	case outcome.kind == failure: // the error in the record is private
		return resultEvent(callID, quote(event.ToolFailedText), `,"metadata":{"failed":true}`)
	}
	value := scan.Field(x.content(outcome), "value")
	switch { // the content of a result is always a string
	case value == nil:
		value = quote("null")
	case !scan.IsString(value):
		value = quote(string(value))
	}
	return resultEvent(callID, value, "")
}

// interruptedResult returns the result that the cluster gives the open calls of a run that it ends.
func interruptedResult(callID string, r *Run) json.RawMessage {
	reason := event.CodeHostLost
	if r.Status == event.StatusCancelled {
		reason = "cancelled"
	}
	return resultEvent(callID, quote(`{"status":"interrupted","reason":"`+reason+`"}`), `,"metadata":{"interrupted":true}`)
}

func resultEvent(callID string, content []byte, moreFields string) json.RawMessage {
	return fmt.Appendf(nil, `{"type":"TOOL_CALL_RESULT","messageId":%s,"toolCallId":%s,"content":%s,"role":"tool"%s}`,
		quote(callID+"-result"), quote(callID), content, moreFields)
}
