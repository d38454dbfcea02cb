package steps

import (
	"encoding/json"
	"maps"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file builds the AG-UI events that the package writes.

// fields is a JSON object, usually an event. The values are strings, or other values that can always be encoded.
type fields map[string]any

// encode makes an event of [fields], or of a struct with such fields.
func encode(v any) event.Event {
	raw, err := rawjson.Marshal(v)
	if err != nil {
		panic("steps: " + err.Error()) // values of users are encoded before they come here
	}
	return event.Event{Raw: raw}
}

// spanKind is the beginning of the types of a span's events.
type spanKind string

const (
	textSpan      spanKind = "TEXT_MESSAGE"
	reasoningSpan spanKind = "REASONING_MESSAGE"
	callSpan      spanKind = "TOOL_CALL"
)

// span is a message or a tool call: the events from its START to its END.
type span struct {
	kind spanKind
	id   string
}

func (s span) event(suffix string, m fields) event.Event {
	m["type"] = string(s.kind) + "_" + suffix
	if s.kind == callSpan {
		m["toolCallId"] = s.id
	} else {
		m["messageId"] = s.id
	}
	return encode(m)
}

// start returns the START of a message. metadata can be nil.
func (s span) start(metadata fields) event.Event {
	m := fields{"role": "assistant"}
	if s.kind == reasoningSpan {
		m["role"] = "reasoning"
	}
	if metadata != nil {
		m["metadata"] = metadata
	}
	return s.event("START", m)
}

func (s span) end() event.Event { return s.event("END", fields{}) }

// withdrawal returns the END that removes the span from the transcript.
func (s span) withdrawal() event.Event {
	return s.event("END", fields{"metadata": fields{event.WithdrawnKey: true}})
}

// resultEvent returns the TOOL_CALL_RESULT of a tool call. content is encoded as a JSON string. mark is "failed" or
// "interrupted", and becomes a flag in the metadata. It is empty for a success.
func resultEvent(callID string, content any, mark string) event.Event {
	m := fields{"messageId": callID + "-result", "role": "tool", "content": content}
	if mark != "" {
		m["metadata"] = fields{mark: true}
	}
	e := span{callSpan, callID}.event("RESULT", m)
	e.Header.Type = event.TypeToolCallResult // checkSize has another limit for results
	return e
}

// errorEvent returns the RUN_ERROR of a run. usage can be nil.
func errorEvent(e event.RunError, usage json.RawMessage) event.Event {
	m := fields{"type": "RUN_ERROR", "message": e.Message, "code": e.Code}
	if usage != nil {
		m["usage"] = usage
	}
	return encode(m)
}

// finishedEvent returns the RUN_FINISHED of a run. notes has the interrupts and the metadata that the agent and its steps
// have added for this event. usage and result can be nil. Of several interrupts with one id, the last counts.
func finishedEvent(run event.Run, notes []note, usage, result json.RawMessage) event.Event {
	var interrupts []json.RawMessage
	indexes := map[string]int{}
	metadata := map[string]json.RawMessage{}
	for _, n := range notes {
		maps.Copy(metadata, n.Metadata)
		var interrupt struct{ ID string }
		if json.Unmarshal(n.Interrupt, &interrupt) != nil {
			continue // another kind of note
		}
		if at, ok := indexes[interrupt.ID]; ok {
			interrupts[at] = n.Interrupt
			continue
		}
		indexes[interrupt.ID] = len(interrupts)
		interrupts = append(interrupts, n.Interrupt)
	}
	m := fields{"type": "RUN_FINISHED", "threadId": run.ThreadID, "runId": run.RunID}
	if len(interrupts) > 0 {
		m["outcome"] = fields{"type": "interrupt", "interrupts": interrupts}
	}
	if usage != nil {
		m["usage"] = usage
	}
	if result != nil {
		m["result"] = result
	}
	if len(metadata) > 0 {
		m["metadata"] = metadata
	}
	return encode(m)
}
