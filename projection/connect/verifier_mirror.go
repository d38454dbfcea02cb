package connect

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// clientState mirrors what AG-UI's own client library knows about the events that it has got (its verify.ts and
// chunks/transform.ts). For example, that client stops at a STEP_FINISHED if it has seen no STEP_STARTED with that name. With this
// state, [Joined] can tell which events the client would reject, and drop or correct them first.
//
// A span is something with a start and an end event: a message, a call, a step or a subagent. A chunk stream is a message or call
// that comes as *_CHUNK events instead. The run's own agent and each subagent have at most one open stream.
//
// f is the current event. f.Get returns a field as JSON, and f.Key returns its decoded text. A method corrects the event by
// calling f.Parse with the changed JSON, so the caller's f changes, too.
type clientState struct {
	started   bool // the client has got RUN_STARTED
	chunks    agui.ChunkStreams
	spans     agui.Spans // spans.open has the open spans, and also the subagents that have ended
	ownership            // to which agent each message and call belongs (subagent_owners.go)
}

func (v *clientState) reset() {
	v.spans.Reset()
	v.owners, v.agents = make(map[uint64]uint64), make(map[uint64]string)
	v.reassigned = make(map[string]string)
}

// apply records an event that is sent to the client, and returns it.
func (v *clientState) apply(f *agui.Event) []byte {
	switch f.Type {
	case event.TypeRunStarted:
		v.recordListOwners(scan.Field(f.Get(agui.FieldInput), "messages"), false)
	case event.TypeMessagesSnapshot:
		v.recordListOwners(f.Get(agui.FieldMessages), true)
	default:
		v.recordOwner(f)
	}
	v.chunks.Apply(f)
	v.spans.Apply(f)
	return f.Raw
}

// keyOfSpan returns the key of the span that an event opens, continues or ends.
func keyOfSpan(f *agui.Event) agui.SpanKey {
	switch f.Type {
	case event.TypeTextMessageStart, event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeTextMessageChunk:
		return agui.SpanKey{Kind: agui.SpanText, ID: string(f.Key(agui.FieldMessageID))}
	case event.TypeReasoningMessageStart, event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd, event.TypeReasoningMessageChunk:
		return agui.SpanKey{Kind: agui.SpanReasoning, ID: string(f.Key(agui.FieldMessageID))}
	case event.TypeReasoningStart, event.TypeReasoningEnd:
		return agui.SpanKey{Kind: agui.SpanReasoningSpan, ID: string(f.Key(agui.FieldMessageID))}
	case event.TypeToolCallStart, event.TypeToolCallArgs, event.TypeToolCallEnd, event.TypeToolCallChunk:
		return agui.SpanKey{Kind: agui.SpanCall, ID: string(f.Key(agui.FieldToolCallID))}
	case event.TypeStepStarted, event.TypeStepFinished:
		return agui.SpanKey{Kind: agui.SpanStep, Owner: string(f.Key(agui.FieldSubagent)), ID: string(f.Key(agui.FieldStepName))}
	}
	return agui.SpanKey{Kind: agui.SpanSubagent, ID: string(f.Key(agui.FieldSubagent))}
}

// isOpen reports whether the span of an event is open for the client. A chunk stream of the event's own agent does not
// count, because the event ends it first.
func (v *clientState) isOpen(f *agui.Event) bool {
	key := keyOfSpan(f)
	if v.spans.Open[key] != nil {
		return true
	}
	stream := v.chunks.WithSpan(key)
	return stream != nil && stream.Owner != string(f.Key(agui.FieldSubagent))
}

// admitStepOrSubagent reports whether the client accepts the start or end of a step or a subagent. It also corrects fields that
// name the wrong agent.
func (v *clientState) admitStepOrSubagent(f *agui.Event) bool {
	key := keyOfSpan(f)
	sp := v.spans.Open[key]
	switch f.Type {
	case event.TypeStepStarted:
		return sp == nil
	case event.TypeStepFinished:
		if sp != nil {
			return true
		}
		// This agent has no such step. If exactly one other agent has an open step with the name, end that one instead.
		other, ok := v.onlyOpenStep(key.ID)
		if ok {
			f.Parse(endEvent(other, v.spans.Open[other]))
		}
		return ok
	case event.TypeSubagentStarted:
		// The client accepts only a parent that was started.
		if f.Has(agui.FieldParentSubagent) && v.spans.Open[agui.SpanKey{Kind: agui.SpanSubagent, ID: string(f.Key(agui.FieldParentSubagent))}] == nil {
			f.Parse(jsonbytes.WithoutFields(f.Raw, "parentSubagentRunId"))
		}
		return sp == nil && f.Has(agui.FieldSubagent)
	}
	return sp != nil && !sp.IsEndedSubagent() // the event ends a subagent
}

// onlyOpenStep returns the open step with a name. ok is false if there is none, or if several agents have one.
func (v *clientState) onlyOpenStep(name string) (step agui.SpanKey, ok bool) {
	count := 0
	for key := range v.spans.Open {
		if key.Kind == agui.SpanStep && key.ID == name {
			step = key
			count++
		}
	}
	return step, count == 1
}

// endEvents returns the events that end all open spans, or only the given ones. The span that was opened last comes first.
func (v *clientState) endEvents(which ...agui.SpanKey) (out [][]byte) {
	keys := which
	if len(keys) == 0 {
		keys = v.spans.Keys()
	}
	for _, key := range slices.Backward(keys) {
		if sp := v.spans.Open[key]; !sp.IsEndedSubagent() {
			out = append(out, endEvent(key, sp))
		}
	}
	return out
}

// endTypes contains the event that ends each kind of span, and the field with the span's id.
var endTypes = [...]struct{ typ, idField string }{
	agui.SpanText:          {"TEXT_MESSAGE_END", "messageId"},
	agui.SpanCall:          {"TOOL_CALL_END", "toolCallId"},
	agui.SpanReasoning:     {"REASONING_MESSAGE_END", "messageId"},
	agui.SpanReasoningSpan: {"REASONING_END", "messageId"},
	agui.SpanStep:          {"STEP_FINISHED", "stepName"},
	agui.SpanSubagent:      {"SUBAGENT_FINISHED", ""},
}

// endEvent returns the event that ends an open span.
func endEvent(key agui.SpanKey, sp *agui.Span) []byte {
	end, start := endTypes[key.Kind], []byte(sp.Start)
	b := append([]byte(`{"type":"`), end.typ...)
	b = jsonbytes.AppendField(append(b, '"'), end.idField, string(scan.Field(start, end.idField)))
	return append(jsonbytes.AppendField(b, "subagentRunId", string(scan.Field(start, "subagentRunId"))), '}')
}

// restartEvent returns an event that opens a message again, so that it can get more text.
func restartEvent(f *agui.Event) []byte {
	b := []byte(`{"type":"TEXT_MESSAGE_START"`)
	if f.Type == event.TypeReasoningMessageContent {
		b = []byte(`{"type":"REASONING_MESSAGE_START","role":"reasoning"`)
	}
	return append(jsonbytes.AppendField(b, "messageId", string(f.Get(agui.FieldMessageID))), '}')
}
