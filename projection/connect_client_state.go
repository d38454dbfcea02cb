package projection

import (
	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// clientView is the published client's knowledge about a stream, as in its verifier (verify.ts and
// chunks/transform.ts).
type clientView struct {
	started bool
	lanes   lanes
	spans   spans
	// owners says to which agent a message or a call belongs: the hash of its subagentRunId, or 0 for the run's own
	// agent. The client stops at an event that names another agent.
	owners map[uint64]uint64
	agents map[uint64]string // subagentRunIds by their hash
	// moved contains, by sender, the id of a chunk stream that belongs to another agent for the client. Later chunks
	// can come without an id.
	moved map[string]string
}

func (v *clientView) reset() {
	v.spans.reset()
	v.owners, v.agents = make(map[uint64]uint64), make(map[uint64]string)
	v.moved = make(map[string]string)
}

// take records an event that is sent to the client, and returns it.
func (v *clientView) take(f *fields) []byte {
	switch f.typ {
	case event.TypeRunStarted:
		v.learn(scan.Member(f.get(fInput), "messages"), false)
	case event.TypeMessagesSnapshot:
		v.learn(f.get(fMessages), true)
	default:
		v.claim(f)
	}
	v.lanes.take(f)
	v.spans.take(f)
	return f.raw
}

// keyOfSpan returns the key of the span that an event opens, continues or ends.
func keyOfSpan(f *fields) spanKey {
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

// isOpen reports whether the span of an event is open for the client. A chunk stream in the event's own lane does not
// count, because the event ends it first.
func (v *clientView) isOpen(f *fields) bool {
	key := keyOfSpan(f)
	if v.spans.open[key] != nil {
		return true
	}
	ln := v.lanes.holding(key)
	return ln != nil && ln.owner != string(f.key(fSubagent))
}

// holding returns the lane whose stream is the text or call with that key.
func (l *lanes) holding(key spanKey) *lane {
	for _, ln := range l.open {
		if ln.span() == key {
			return ln
		}
	}
	return nil
}

// nests reports whether a step or a subagent can start or end. It also corrects members that name another agent.
func (v *clientView) nests(f *fields) bool {
	key := keyOfSpan(f)
	sp := v.spans.open[key]
	switch f.typ {
	case event.TypeStepStarted:
		return sp == nil
	case event.TypeStepFinished:
		if sp != nil {
			return true
		}
		for other, sp := range v.spans.open { // of any agent
			if other.kind == spanStep && other.id == key.id && v.only(other) {
				f.parse(endOf(other, sp))
				return true
			}
		}
		return false
	case event.TypeSubagentStarted:
		if f.has(fParentSubagent) && v.spans.open[spanKey{spanSubagent, "", string(f.key(fParentSubagent))}] == nil {
			f.parse(without(f.raw, "parentSubagentRunId"))
		}
		return sp == nil && f.has(fSubagent)
	}
	return sp != nil && sp.end == ""
}

// only reports whether no other agent has an open step with the same name.
func (v *clientView) only(step spanKey) bool {
	for other := range v.spans.open {
		if other.kind == spanStep && other.id == step.id && other != step {
			return false
		}
	}
	return true
}

// ends returns the events that end all open spans, or only the given ones. The span that was opened last comes first.
func (v *clientView) ends(which ...spanKey) (out [][]byte) {
	keys := which
	if len(keys) == 0 {
		keys = v.spans.keys()
	}
	for i := len(keys) - 1; i >= 0; i-- {
		if sp := v.spans.open[keys[i]]; sp.end == "" {
			out = append(out, endOf(keys[i], sp))
		}
	}
	return out
}

// endTypes contains the event that ends each kind of span, and the member with the span's id.
var endTypes = [...]struct{ typ, member string }{
	spanText:          {"TEXT_MESSAGE_END", "messageId"},
	spanCall:          {"TOOL_CALL_END", "toolCallId"},
	spanReasoning:     {"REASONING_MESSAGE_END", "messageId"},
	spanReasoningSpan: {"REASONING_END", "messageId"},
	spanStep:          {"STEP_FINISHED", "stepName"},
	spanSubagent:      {"SUBAGENT_FINISHED", ""},
}

func endOf(key spanKey, sp *span) []byte {
	end, start := endTypes[key.kind], []byte(sp.start)
	b := append([]byte(`{"type":"`), end.typ...)
	b = appendMember(append(b, '"'), end.member, string(scan.Member(start, end.member)))
	return append(appendMember(b, "subagentRunId", string(scan.Member(start, "subagentRunId"))), '}')
}

// startOf returns an event that opens a message again, so that it can get more text.
func startOf(f *fields) []byte {
	b := []byte(`{"type":"TEXT_MESSAGE_START"`)
	if f.typ == event.TypeReasoningMessageContent {
		b = []byte(`{"type":"REASONING_MESSAGE_START","role":"reasoning"`)
	}
	return append(appendMember(b, "messageId", string(f.get(fMessageID))), '}')
}

// The kinds of ids that have an owner. An id is unique within its kind.
type ownerKind uint64

const (
	ownsMessage ownerKind = iota + 1
	ownsCall
	ownsReasoning
	ownsActivity
)

func (k ownerKind) of(id []byte) uint64 { return xxhash.Sum64(id) + uint64(k) }

// agent returns the hash of a subagentRunId.
func (v *clientView) agent(tag []byte) uint64 {
	if tag == nil {
		return 0
	}
	h := xxhash.Sum64(keyBytes(tag)) | 1
	if _, known := v.agents[h]; !known {
		v.agents[h] = string(tag)
	}
	return h
}

// attribute corrects the agent in an event: it must be the owner of the message or call. Without subagentRunId the
// event still belongs to the same message, but it would end a chunk stream of the run's own agent.
func (v *clientView) attribute(f *fields, owner uint64) {
	raw := without(f.raw, "subagentRunId")
	if owner != 0 && v.lanes.of(absentKey) != nil {
		raw = append(appendMember(raw[:len(raw)-1], "subagentRunId", v.agents[owner]), '}')
	}
	f.parse(raw)
}

// knows reports whether the client has the message to which a text belongs.
func (v *clientView) knows(f *fields) bool {
	kind := ownsMessage
	if f.typ == event.TypeReasoningMessageContent {
		kind = ownsReasoning
	}
	_, ok := v.owners[kind.of(f.key(fMessageID))]
	return ok
}

// claim records the owner of an event's message or call. If the event names another agent than the owner, claim removes
// its subagentRunId. Without it, the event still belongs to the same message.
func (v *clientView) claim(f *fields) {
	switch f.typ {
	case event.TypeTextMessageStart, event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeTextMessageChunk:
		v.owned(f, ownsMessage, fMessageID)
	case event.TypeReasoningStart, event.TypeReasoningEnd, event.TypeReasoningMessageStart, event.TypeReasoningMessageContent,
		event.TypeReasoningMessageEnd, event.TypeReasoningMessageChunk:
		v.owned(f, ownsReasoning, fMessageID)
	case event.TypeToolCallStart, event.TypeToolCallChunk:
		v.claimCall(f)
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
		v.owned(f, ownsCall, fToolCallID)
	case event.TypeToolCallResult:
		v.owners[ownsMessage.of(f.key(fMessageID))] = v.agent(f.get(fSubagent))
	case event.TypeActivitySnapshot:
		id := ownsActivity.of(f.key(fMessageID))
		if _, known := v.owners[id]; !known || string(f.get(fReplace)) != "false" {
			v.owners[id] = v.agent(f.get(fSubagent))
		}
	case event.TypeActivityDelta:
		v.owned(f, ownsActivity, fMessageID)
	case event.TypeReasoningEncryptedValue:
		kind := ownsCall
		if string(f.key(fSubtype)) != "tool-call" {
			kind = ownsMessage
			if _, known := v.owners[kind.of(f.key(fEntityID))]; !known {
				kind = ownsReasoning
			}
		}
		if _, known := v.owners[kind.of(f.key(fEntityID))]; known {
			v.owned(f, kind, fEntityID)
		}
	}
}

func (v *clientView) owned(f *fields, kind ownerKind, id field) {
	key := kind.of(f.key(id))
	owner, known := v.owners[key]
	switch {
	case !known:
		v.owners[key] = v.agent(f.get(fSubagent))
	case f.has(fSubagent) && v.agent(f.get(fSubagent)) != owner:
		v.attribute(f, owner)
	}
}

// claimCall records the owner of a new call: the agent to which the call's message belongs.
func (v *clientView) claimCall(f *fields) {
	owner, inherits := v.owners[ownsMessage.of(f.key(fParentMessageID))]
	inherits = inherits && f.has(fParentMessageID)
	key := ownsCall.of(f.key(fToolCallID))
	was, known := v.owners[key]
	if tag := v.agent(f.get(fSubagent)); tag != 0 && (inherits && tag != owner || known && tag != was) {
		f.parse(without(f.raw, "subagentRunId"))
	}
	switch {
	case known && inherits && was != owner:
		f.parse(without(f.raw, "parentMessageId"))
	case !known && inherits:
		v.owners[key] = owner
	case !known:
		v.owners[key] = v.agent(f.get(fSubagent))
	}
}

// learn records the owners of the messages in a list. The messages of a snapshot replace older owners.
func (v *clientView) learn(list []byte, replace bool) {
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
		owner := v.agent(scan.Member(m, "subagentRunId"))
		set(kind.of(keyBytes(scan.Member(m, "id"))), owner)
		calls := scan.Elements(scan.Member(m, "toolCalls"))
		for c, ok := calls.Next(); ok; c, ok = calls.Next() {
			set(ownsCall.of(keyBytes(scan.Member(c, "id"))), owner)
		}
	}
}
