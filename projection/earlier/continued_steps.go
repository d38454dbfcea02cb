package earlier

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A run that resumes an interrupt can continue steps of earlier runs. This file builds the result of [Find] for its host: the records of
// these steps, and the results that their tool calls still lack.
//
// For example, run A resumes an approval, begins the approved tool, and fails. Run B resumes the same interrupt, and gets A's
// records of that tool. Several runs can have worked on one [step]: a [part] is what one of them has stored, and an [entry] is
// one record of a part. An outcome is the record with a step's result, failure or interruption. An [excerpt] first collects which
// events are wanted, and then reads them from the log together.
//
// A "tool" is a step that executes a model's tool call. Only a tool has s.call, which is that call in the transcript. A decision
// is the reply with which a run resumes an interrupt, such as an approval. The present run is the one that gets the steps.

// render reads the content of the steps' records, and returns the steps as hosts get them.
func render(log Log, steps []*step) (out event.EarlierSteps, err error) {
	var x excerpt
	entries, outcomes := make([][]entry, len(steps)), make([]*entry, len(steps))
	for i, s := range steps {
		entries[i], outcomes[i] = s.merge()
		for _, e := range entries[i] {
			if err := x.wantRecord(e.part.run, e.record); err != nil {
				return out, err
			}
		}
		// The tool has stored a TOOL_CALL_RESULT (resultOffset is 0 without one), but the transcript has no result for its call
		// (Answered). So the host needs that event, too.
		if e := outcomes[i]; e != nil && e.resultOffset != 0 && s.call != nil && !s.call.Answered {
			x.want(e.part.run, e.resultOffset)
		}
	}
	if err := x.read(log); err != nil {
		return out, err
	}
	for i, s := range steps {
		out.Steps = append(out.Steps, x.step(s, entries[i], outcomes[i]))
	}
	for _, r := range x.runs {
		out.Runs = append(out.Runs, r.ID)
	}
	return out, nil
}

// step returns one step as hosts get it. entries and outcome are the results of [step.merge].
func (x *excerpt) step(s *step, entries []entry, outcome *entry) event.EarlierStep {
	// The step's idempotency key is computed from the run and the name with which it first began. If that run is a retry, the
	// original run (First) counts.
	out := event.EarlierStep{RunID: cmp.Or(s.parts[0].run.First, s.parts[0].run.ID), Name: s.parts[0].name, Records: []event.EarlierRecord{}}
	for _, e := range entries {
		r := event.EarlierRecord{Event: x.content(e)}
		// A later run can have another name for the step. All records get the first name. For a step inside this one, inner
		// returns the rest of its name, such as "/charge#1".
		if e.part.name != out.Name {
			r.Event = renamed(r.Event, e.kind.nameField(), out.Name+e.inner())
		}
		r.Events = x.eventsOf(e.part.run, e.record)
		out.Records = append(out.Records, r)
	}
	if s.call != nil {
		x.addToolCall(&out, s, outcome)
	}
	return out
}

// addToolCall adds the call that the tool s executes, and its result if the transcript lacks one.
func (x *excerpt) addToolCall(out *event.EarlierStep, s *step, outcome *entry) {
	out.ToolCallID, out.Answered = s.call.ID, s.call.Answered
	// ID is unique in the transcript. OriginalID is the id that the model has given to the call, and that the events have.
	if s.call.OriginalID != s.call.ID {
		out.OriginalID = s.call.OriginalID
	}
	// An earlier run has begun the tool and stored no outcome, and the present run has decided differently about the call. The
	// tool must not run again, so it is reported as interrupted.
	stopped := outcome == nil && !s.mayContinue()
	if stopped {
		out.Records = append(out.Records, event.EarlierRecord{Event: fmt.Appendf(nil, `{"step":%s,"interrupted":true}`, quote(out.Name))})
	}
	// With TanStack AI, middleware can still change or hide the value that a tool's step has stored. Such a value must not become
	// the call's result. If the decision is the same, the host's adapter makes the result. Otherwise the call counts as
	// interrupted.
	hidden := outcome != nil && hidesOutput(outcome.name)
	switch {
	case out.Answered: // the call has its result already
	case stopped, hidden && !outcome.part.sameDecision:
		out.Result = interruptedResult(s.call.ID, s.parts[len(s.parts)-1].run)
	case outcome != nil && !hidden:
		out.Result = x.result(s.call.ID, *outcome)
	}
}

// content returns the content of a step record that was read.
func (x *excerpt) content(e entry) []byte {
	return scan.Member(x.events[eventRef{e.part.run, e.offset}], "event")
}

// renamed returns the content of a record with another name, and keeps all other bytes.
func renamed(content []byte, field, name string) []byte {
	old := scan.Member(content, field)
	at := scan.Offset(content, old)
	return slices.Concat(content[:at], quote(name), content[at+len(old):])
}

// result returns the TOOL_CALL_RESULT for the outcome of a tool. If its run has none, it is made from the record.
func (x *excerpt) result(callID string, e entry) json.RawMessage {
	switch {
	case e.resultOffset != 0:
		return x.events[eventRef{e.part.run, e.resultOffset}]
	case e.kind == interruption:
		return interruptedResult(callID, e.part.run)
	case e.kind == failure:
		return resultEvent(callID, scan.Member(x.content(e), "error"), `,"metadata":{"failed":true}`)
	}
	value := scan.Member(x.content(e), "value")
	switch {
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

func resultEvent(callID string, content []byte, more string) json.RawMessage {
	return fmt.Appendf(nil, `{"type":"TOOL_CALL_RESULT","messageId":%s,"toolCallId":%s,"content":%s,"role":"tool"%s}`,
		quote(callID+"-result"), quote(callID), content, more)
}
