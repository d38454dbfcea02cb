package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// clientState mirrors what AG-UI's own client library knows about the events that it has got (its verify.ts and
// chunks/transform.ts). For example, that client stops at a STEP_FINISHED if it has seen no STEP_STARTED with that name. With this
// state, [Joined] can tell which events the client would reject, and drop or correct them first.
//
// A span is something with a start and an end event: a message, a call, a step or a subagent. A chunk stream is a message or call
// that comes as *_CHUNK events instead. The run's own agent and each subagent have at most one open stream.
//
// f is the current event. f.get returns a field as JSON, and f.key returns its decoded text. A method corrects the event by
// calling f.parse with the changed JSON, so the caller's f changes, too.
type clientState struct {
	started   bool // the client has got RUN_STARTED
	chunks    chunkStreams
	spans     spans // spans.open has the open spans, and also the subagents that have ended
	ownership       // to which agent each message and call belongs (connect_subagent_owners.go)
}

func (v *clientState) reset() {
	v.spans.reset()
	v.owners, v.agents = make(map[uint64]uint64), make(map[uint64]string)
	v.reassigned = make(map[string]string)
}

// apply records an event that is sent to the client, and returns it.
func (v *clientState) apply(f *eventFields) []byte {
	switch f.typ {
	case event.TypeRunStarted:
		v.recordListOwners(scan.Field(f.get(fInput), "messages"), false)
	case event.TypeMessagesSnapshot:
		v.recordListOwners(f.get(fMessages), true)
	default:
		v.recordOwner(f)
	}
	v.chunks.apply(f)
	v.spans.apply(f)
	return f.raw
}

// keyOfSpan returns the key of the span that an event opens, continues or ends.
func keyOfSpan(f *eventFields) spanKey {
	switch f.typ {
	case event.TypeTextMessageStart, event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeTextMessageChunk:
		return spanKey{spanText, "", string(f.key(fMessageID))}
	case event.TypeReasoningMessageStart, event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd, event.TypeReasoningMessageChunk:
		return spanKey{spanReasoning, "", string(f.key(fMessageID))}
	case event.TypeReasoningStart, event.TypeReasoningEnd:
		return spanKey{spanReasoningSpan, "", string(f.key(fMessageID))}
	case event.TypeToolCallStart, event.TypeToolCallArgs, event.TypeToolCallEnd, event.TypeToolCallChunk:
		return spanKey{spanCall, "", string(f.key(fToolCallID))}
	case event.TypeStepStarted, event.TypeStepFinished:
		return spanKey{spanStep, string(f.key(fSubagent)), string(f.key(fStepName))}
	}
	return spanKey{spanSubagent, "", string(f.key(fSubagent))}
}

// isOpen reports whether the span of an event is open for the client. A chunk stream of the event's own agent does not
// count, because the event ends it first.
func (v *clientState) isOpen(f *eventFields) bool {
	key := keyOfSpan(f)
	if v.spans.open[key] != nil {
		return true
	}
	stream := v.chunks.withSpan(key)
	return stream != nil && stream.owner != string(f.key(fSubagent))
}

// withSpan returns the open stream that writes the text or call with that key, or nil.
func (l *chunkStreams) withSpan(key spanKey) *chunkStream {
	for _, stream := range l.open {
		if stream.span() == key {
			return stream
		}
	}
	return nil
}

// admitStepOrSubagent reports whether the client accepts the start or end of a step or a subagent. It also corrects fields that
// name the wrong agent.
func (v *clientState) admitStepOrSubagent(f *eventFields) bool {
	key := keyOfSpan(f)
	sp := v.spans.open[key]
	switch f.typ {
	case event.TypeStepStarted:
		return sp == nil
	case event.TypeStepFinished:
		if sp != nil {
			return true
		}
		// This agent has no such step. If exactly one other agent has an open step with the name, end that one instead.
		other, ok := v.onlyOpenStep(key.id)
		if ok {
			f.parse(endEvent(other, v.spans.open[other]))
		}
		return ok
	case event.TypeSubagentStarted:
		// The client accepts only a parent that was started.
		if f.has(fParentSubagent) && v.spans.open[spanKey{spanSubagent, "", string(f.key(fParentSubagent))}] == nil {
			f.parse(jsonbytes.WithoutFields(f.raw, "parentSubagentRunId"))
		}
		return sp == nil && f.has(fSubagent)
	}
	return sp != nil && !sp.isEndedSubagent() // the event ends a subagent
}

func (sp *span) isEndedSubagent() bool { return sp.end != "" }

// onlyOpenStep returns the open step with a name. ok is false if there is none, or if several agents have one.
func (v *clientState) onlyOpenStep(name string) (step spanKey, ok bool) {
	count := 0
	for key := range v.spans.open {
		if key.kind == spanStep && key.id == name {
			step = key
			count++
		}
	}
	return step, count == 1
}

// endEvents returns the events that end all open spans, or only the given ones. The span that was opened last comes first.
func (v *clientState) endEvents(which ...spanKey) (out [][]byte) {
	keys := which
	if len(keys) == 0 {
		keys = v.spans.keys()
	}
	for i := len(keys) - 1; i >= 0; i-- {
		if sp := v.spans.open[keys[i]]; !sp.isEndedSubagent() {
			out = append(out, endEvent(keys[i], sp))
		}
	}
	return out
}

// endTypes contains the event that ends each kind of span, and the field with the span's id.
var endTypes = [...]struct{ typ, idField string }{
	spanText:          {"TEXT_MESSAGE_END", "messageId"},
	spanCall:          {"TOOL_CALL_END", "toolCallId"},
	spanReasoning:     {"REASONING_MESSAGE_END", "messageId"},
	spanReasoningSpan: {"REASONING_END", "messageId"},
	spanStep:          {"STEP_FINISHED", "stepName"},
	spanSubagent:      {"SUBAGENT_FINISHED", ""},
}

// endEvent returns the event that ends an open span.
func endEvent(key spanKey, sp *span) []byte {
	end, start := endTypes[key.kind], []byte(sp.start)
	b := append([]byte(`{"type":"`), end.typ...)
	b = jsonbytes.AppendField(append(b, '"'), end.idField, string(scan.Field(start, end.idField)))
	return append(jsonbytes.AppendField(b, "subagentRunId", string(scan.Field(start, "subagentRunId"))), '}')
}

// restartEvent returns an event that opens a message again, so that it can get more text.
func restartEvent(f *eventFields) []byte {
	b := []byte(`{"type":"TEXT_MESSAGE_START"`)
	if f.typ == event.TypeReasoningMessageContent {
		b = []byte(`{"type":"REASONING_MESSAGE_START","role":"reasoning"`)
	}
	return append(jsonbytes.AppendField(b, "messageId", string(f.get(fMessageID))), '}')
}
