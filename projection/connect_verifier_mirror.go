package projection

import (
	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// clientState mirrors what AG-UI's own client library knows about the events that it has got (its verify.ts and
// chunks/transform.ts). [Joined] makes the events for that client. With this state, it can tell which ones the client would
// reject, and correct them first.
//
// A span is something with a start and an end event: a message, a call, a step or a subagent. An agent is the run's own agent,
// or a subagent. A chunk stream is a message or call that comes as *_CHUNK events, without a start and an end. Each agent has
// at most one open.
//
// f is the current event. f.get returns a field as JSON, and f.key returns its decoded text. A method corrects the event by
// calling f.parse with the changed JSON, so the caller's f changes, too.
type clientState struct {
	started bool // the client has got RUN_STARTED
	chunks  chunkStreams
	spans   spans // spans.open has the open spans, and also the subagents that have ended
	// owners says to which agent a message or a call belongs: the hash of its subagentRunId, or 0 for the run's own
	// agent. The client stops at an event that names another agent.
	owners map[uint64]uint64
	agents map[uint64]string // subagentRunIds by their hash
	// Suppose that the first chunk of a stream names subagent A, but its message or call belongs to B. The chunk is corrected.
	// Later chunks that name A can come without an id, and would not find the stream. So reassigned["A"] has the stream's id
	// field, such as "messageId":"m1", which is added to these chunks.
	reassigned map[string]string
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
		v.recordListOwners(scan.Member(f.get(fInput), "messages"), false)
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
		for other, sp := range v.spans.open {
			if other.kind == spanStep && other.id == key.id && v.isOnlyStepWithName(other) {
				f.parse(endEvent(other, sp))
				return true
			}
		}
		return false
	case event.TypeSubagentStarted:
		// The client accepts only a parent that was started.
		if f.has(fParentSubagent) && v.spans.open[spanKey{spanSubagent, "", string(f.key(fParentSubagent))}] == nil {
			f.parse(withoutFields(f.raw, "parentSubagentRunId"))
		}
		return sp == nil && f.has(fSubagent)
	}
	// The event ends a subagent. A subagent stays in the map after its end, and then has sp.end.
	return sp != nil && sp.end == ""
}

// isOnlyStepWithName reports whether no other agent has an open step with the same name.
func (v *clientState) isOnlyStepWithName(step spanKey) bool {
	for other := range v.spans.open {
		if other.kind == spanStep && other.id == step.id && other != step {
			return false
		}
	}
	return true
}

// endEvents returns the events that end all open spans, or only the given ones. The span that was opened last comes first.
func (v *clientState) endEvents(which ...spanKey) (out [][]byte) {
	keys := which
	if len(keys) == 0 {
		keys = v.spans.keys()
	}
	for i := len(keys) - 1; i >= 0; i-- {
		// Only a subagent that has already ended has sp.end.
		if sp := v.spans.open[keys[i]]; sp.end == "" {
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
	b = appendField(append(b, '"'), end.idField, string(scan.Member(start, end.idField)))
	return append(appendField(b, "subagentRunId", string(scan.Member(start, "subagentRunId"))), '}')
}

// restartEvent returns an event that opens a message again, so that it can get more text.
func restartEvent(f *eventFields) []byte {
	b := []byte(`{"type":"TEXT_MESSAGE_START"`)
	if f.typ == event.TypeReasoningMessageContent {
		b = []byte(`{"type":"REASONING_MESSAGE_START","role":"reasoning"`)
	}
	return append(appendField(b, "messageId", string(f.get(fMessageID))), '}')
}

// ownerKind is a kind of id that has an owner. An id is unique within its kind.
type ownerKind uint64

const (
	ownsMessage ownerKind = iota + 1
	ownsCall
	ownsReasoning
	ownsActivity
)

// key returns the key of an id in [clientState.owners].
func (k ownerKind) key(id []byte) uint64 { return xxhash.Sum64(id) + uint64(k) }

// agentHash records a subagentRunId in v.agents, and returns its hash. For nil, which is the run's own agent, it returns 0.
func (v *clientState) agentHash(subagent []byte) uint64 {
	if subagent == nil {
		return 0
	}
	h := xxhash.Sum64(keyBytes(subagent)) | 1 // 0 stands for the run's own agent
	if _, known := v.agents[h]; !known {
		v.agents[h] = string(subagent)
	}
	return h
}

// setAgent corrects an event that names another agent than the owner of its message or call. Usually it only removes the
// subagentRunId, because the event then still belongs to the same message. But such an event would end an open chunk stream
// of the run's own agent. In that case, it gets the id of the owner.
func (v *clientState) setAgent(f *eventFields, owner uint64) {
	raw := withoutFields(f.raw, "subagentRunId")
	// absentKey stands for the run's own agent, whose events have no subagentRunId.
	if owner != 0 && v.chunks.ofAgent(absentKey) != nil {
		raw = append(appendField(raw[:len(raw)-1], "subagentRunId", v.agents[owner]), '}')
	}
	f.parse(raw)
}

// hasMessage reports whether the client has the message to which a text belongs.
func (v *clientState) hasMessage(f *eventFields) bool {
	kind := ownsMessage
	if f.typ == event.TypeReasoningMessageContent {
		kind = ownsReasoning
	}
	_, ok := v.owners[kind.key(f.key(fMessageID))]
	return ok
}

// recordOwner records the owner of an event's message or call. If the event names another agent than the owner, recordOwner
// corrects the event.
func (v *clientState) recordOwner(f *eventFields) {
	switch f.typ {
	case event.TypeTextMessageStart, event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeTextMessageChunk:
		v.checkOwner(f, ownsMessage, fMessageID)
	case event.TypeReasoningStart, event.TypeReasoningEnd, event.TypeReasoningMessageStart, event.TypeReasoningMessageContent,
		event.TypeReasoningMessageEnd, event.TypeReasoningMessageChunk:
		v.checkOwner(f, ownsReasoning, fMessageID)
	case event.TypeToolCallStart, event.TypeToolCallChunk:
		v.recordCallOwner(f)
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
		v.checkOwner(f, ownsCall, fToolCallID)
	case event.TypeToolCallResult:
		v.owners[ownsMessage.key(f.key(fMessageID))] = v.agentHash(f.get(fSubagent))
	case event.TypeActivitySnapshot:
		id := ownsActivity.key(f.key(fMessageID))
		// With replace: false, an existing activity keeps its owner.
		if _, known := v.owners[id]; !known || string(f.get(fReplace)) != "false" {
			v.owners[id] = v.agentHash(f.get(fSubagent))
		}
	case event.TypeActivityDelta:
		v.checkOwner(f, ownsActivity, fMessageID)
	// An encrypted value names its target in entityId: a call, or else a message, which can be a reasoning message.
	case event.TypeReasoningEncryptedValue:
		kind := ownsCall
		if string(f.key(fSubtype)) != "tool-call" {
			kind = ownsMessage
			if _, known := v.owners[kind.key(f.key(fEntityID))]; !known {
				kind = ownsReasoning
			}
		}
		if _, known := v.owners[kind.key(f.key(fEntityID))]; known {
			v.checkOwner(f, kind, fEntityID)
		}
	}
}

// checkOwner makes the event's agent the owner of a new id. For a known id, it corrects an event that names another agent.
func (v *clientState) checkOwner(f *eventFields, kind ownerKind, id field) {
	key := kind.key(f.key(id))
	owner, known := v.owners[key]
	switch {
	case !known:
		v.owners[key] = v.agentHash(f.get(fSubagent))
	case f.has(fSubagent) && v.agentHash(f.get(fSubagent)) != owner:
		v.setAgent(f, owner)
	}
}

// recordCallOwner records the owner of a new call: the agent to which the call's message belongs.
func (v *clientState) recordCallOwner(f *eventFields) {
	// inherits says that the call names a message that the client knows. known says that the client knows the call itself.
	owner, inherits := v.owners[ownsMessage.key(f.key(fParentMessageID))]
	inherits = inherits && f.has(fParentMessageID)
	key := ownsCall.key(f.key(fToolCallID))
	oldOwner, known := v.owners[key]
	// The event names a subagent that contradicts the owner of the message or of the call.
	if subagent := v.agentHash(f.get(fSubagent)); subagent != 0 && (inherits && subagent != owner || known && subagent != oldOwner) {
		f.parse(withoutFields(f.raw, "subagentRunId"))
	}
	switch {
	// A call that starts again names a message of another agent.
	case known && inherits && oldOwner != owner:
		f.parse(withoutFields(f.raw, "parentMessageId"))
	case !known && inherits:
		v.owners[key] = owner
	case !known:
		v.owners[key] = v.agentHash(f.get(fSubagent))
	}
}

// recordListOwners records the owners of the messages in a list. The messages of a snapshot replace older owners.
func (v *clientState) recordListOwners(list []byte, replace bool) {
	set := func(key, owner uint64) {
		if _, known := v.owners[key]; !known || replace {
			v.owners[key] = owner
		}
	}
	it := scan.Elements(list)
	for m, ok := it.Next(); ok; m, ok = it.Next() {
		kind := ownsMessage
		switch string(keyBytes(scan.Member(m, "role"))) {
		case "reasoning":
			kind = ownsReasoning
		case "activity":
			kind = ownsActivity
		}
		owner := v.agentHash(scan.Member(m, "subagentRunId"))
		set(kind.key(keyBytes(scan.Member(m, "id"))), owner)
		calls := scan.Elements(scan.Member(m, "toolCalls"))
		for c, ok := calls.Next(); ok; c, ok = calls.Next() {
			set(ownsCall.key(keyBytes(scan.Member(c, "id"))), owner)
		}
	}
}
