package connect

import (
	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// For AG-UI's client, each message and call has an owner: the run's own agent, or the subagent that its first event names in
// subagentRunId. If subagent A starts the message m1, and more text for m1 names subagent B, the client stops. This file tracks the
// owners as the client does, and corrects such events. To correct the event f, a method calls f.Parse with the changed JSON.

// ownership is the part of a [clientState] that knows the owners.
type ownership struct {
	owners map[uint64]uint64 // by the hashed id of a message or call: the hash of its owner's subagentRunId, or ownAgent
	agents map[uint64]string // subagentRunIds by their hash
	// Suppose that the first chunk of a stream names subagent A, but its message or call belongs to B. The chunk is corrected.
	// Later chunks that name A can come without an id, and would not find the stream. So reassigned["A"] has the stream's id
	// field, such as "messageId":"m1". event_repair.go fills this map, and adds the field to these chunks.
	reassigned map[string]string
}

// ownAgent stands for the run's own agent, whose events have no subagentRunId.
const ownAgent = 0

// ownerKind is a kind of id that has an owner. An id is unique within its kind.
type ownerKind uint64

const (
	ownsMessage ownerKind = iota + 1
	ownsCall
	ownsReasoning
	ownsActivity
)

// key returns the key of an id in [ownership.owners].
func (k ownerKind) key(id []byte) uint64 { return xxhash.Sum64(id) + uint64(k) }

// recordOwner records the owner of an event's message or call. If the event names another agent than the owner, recordOwner
// corrects the event.
func (v *clientState) recordOwner(f *agui.Event) {
	switch f.Type {
	case event.TypeTextMessageStart, event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeTextMessageChunk:
		v.checkOwner(f, ownsMessage, agui.FieldMessageID)
	case event.TypeReasoningStart, event.TypeReasoningEnd, event.TypeReasoningMessageStart, event.TypeReasoningMessageContent,
		event.TypeReasoningMessageEnd, event.TypeReasoningMessageChunk:
		v.checkOwner(f, ownsReasoning, agui.FieldMessageID)
	case event.TypeToolCallStart, event.TypeToolCallChunk:
		v.recordCallOwner(f)
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
		v.checkOwner(f, ownsCall, agui.FieldToolCallID)
	case event.TypeToolCallResult:
		v.owners[ownsMessage.key(f.Key(agui.FieldMessageID))] = v.agentHash(f.Get(agui.FieldSubagent))
	case event.TypeActivitySnapshot:
		id := ownsActivity.key(f.Key(agui.FieldMessageID))
		// With replace: false, an existing activity keeps its owner.
		if _, known := v.owners[id]; !known || string(f.Get(agui.FieldReplace)) != "false" {
			v.owners[id] = v.agentHash(f.Get(agui.FieldSubagent))
		}
	case event.TypeActivityDelta:
		v.checkOwner(f, ownsActivity, agui.FieldMessageID)
	case event.TypeReasoningEncryptedValue:
		// The field entityId names a call, or else a message, which can be a reasoning message.
		kind := ownsCall
		if string(f.Key(agui.FieldSubtype)) != "tool-call" {
			kind = ownsMessage
			if _, known := v.owners[kind.key(f.Key(agui.FieldEntityID))]; !known {
				kind = ownsReasoning
			}
		}
		if _, known := v.owners[kind.key(f.Key(agui.FieldEntityID))]; known {
			v.checkOwner(f, kind, agui.FieldEntityID)
		}
	}
}

// checkOwner makes the event's agent the owner of a new id. For a known id, it corrects an event that names another agent.
func (v *clientState) checkOwner(f *agui.Event, kind ownerKind, id agui.Field) {
	key := kind.key(f.Key(id))
	owner, known := v.owners[key]
	switch {
	case !known:
		v.owners[key] = v.agentHash(f.Get(agui.FieldSubagent))
	case f.Has(agui.FieldSubagent) && v.agentHash(f.Get(agui.FieldSubagent)) != owner:
		v.setAgent(f, owner)
	}
}

// setAgent corrects an event that names another agent than the owner of its message or call. Usually it only removes the
// subagentRunId, because the event then still belongs to the same message. But such an event would end an open chunk stream
// of the run's own agent. In that case, it gets the id of the owner.
func (v *clientState) setAgent(f *agui.Event, owner uint64) {
	raw := jsonbytes.WithoutFields(f.Raw, "subagentRunId")
	if owner != ownAgent && v.chunks.OfAgent(jsonbytes.AbsentKey) != nil { // jsonbytes.AbsentKey is the run's own agent, too
		raw = append(jsonbytes.AppendField(raw[:len(raw)-1], "subagentRunId", v.agents[owner]), '}')
	}
	f.Parse(raw)
}

// recordCallOwner records the owner of a new call: the agent to which the call's message belongs.
func (v *clientState) recordCallOwner(f *agui.Event) {
	parentOwner, parentIsKnown := v.owners[ownsMessage.key(f.Key(agui.FieldParentMessageID))]
	parentIsKnown = parentIsKnown && f.Has(agui.FieldParentMessageID)
	key := ownsCall.key(f.Key(agui.FieldToolCallID))
	callOwner, callIsKnown := v.owners[key]

	named := v.agentHash(f.Get(agui.FieldSubagent))
	contradictsOwner := parentIsKnown && named != parentOwner || callIsKnown && named != callOwner
	if named != ownAgent && contradictsOwner {
		f.Parse(jsonbytes.WithoutFields(f.Raw, "subagentRunId"))
	}
	switch {
	// A call that starts again names a message of another agent.
	case callIsKnown && parentIsKnown && callOwner != parentOwner:
		f.Parse(jsonbytes.WithoutFields(f.Raw, "parentMessageId"))
	case !callIsKnown && parentIsKnown:
		v.owners[key] = parentOwner
	case !callIsKnown:
		v.owners[key] = v.agentHash(f.Get(agui.FieldSubagent))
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
		switch string(jsonbytes.KeyBytes(scan.Field(m, "role"))) {
		case "reasoning":
			kind = ownsReasoning
		case "activity":
			kind = ownsActivity
		}
		owner := v.agentHash(scan.Field(m, "subagentRunId"))
		set(kind.key(jsonbytes.KeyBytes(scan.Field(m, "id"))), owner)
		calls := scan.Elements(scan.Field(m, "toolCalls"))
		for c, ok := calls.Next(); ok; c, ok = calls.Next() {
			set(ownsCall.key(jsonbytes.KeyBytes(scan.Field(c, "id"))), owner)
		}
	}
}

// agentHash records a subagentRunId in v.agents, and returns its hash. For nil, it returns ownAgent.
func (v *clientState) agentHash(subagent []byte) uint64 {
	if subagent == nil {
		return ownAgent
	}
	h := xxhash.Sum64(jsonbytes.KeyBytes(subagent)) | 1 // never ownAgent
	if _, known := v.agents[h]; !known {
		v.agents[h] = string(subagent)
	}
	return h
}

// hasMessage reports whether the client has the message to which a text belongs.
func (v *clientState) hasMessage(f *agui.Event) bool {
	kind := ownsMessage
	if f.Type == event.TypeReasoningMessageContent {
		kind = ownsReasoning
	}
	_, ok := v.owners[kind.key(f.Key(agui.FieldMessageID))]
	return ok
}
