package alignment

import "github.com/runlog/runlog/event"

// A new host can replay a run: it sends all events again, and each is compared with the stored one. This file decides
// whether the two are the same, apart from their deltas. It also gives a hint if they differ only in their ids.

// comparedField is a field that must be equal in two events if they are the same.
type comparedField struct {
	name string
	// absent is the JSON value that an absent field stands for. If it is "", an absent field equals only another
	// absent one.
	absent string
	// optional says that the field can be missing in the replay. The cluster can write RUN_STARTED for a host, with more
	// fields than hosts send.
	optional bool
	// null says that null is a value, not an absent field.
	null bool
	// id says that the field is an id that a program may create anew each time it runs.
	id bool
}

// compared lists, for each type, the fields that must be equal. Differences are looked for in this order. All other
// fields are ignored: timestamp and rawEvent, because a second execution cannot reproduce them; usage and
// protocolVersion, because they do not change the content; and fields that no projection reads. metadata is compared
// where it becomes part of a message, but not on deltas, because deltas can be divided differently. In RUN_STARTED's
// input, only the fields that become part of the conversation are compared.
var compared = map[event.Type][]comparedField{
	event.TypeRunStarted: {
		{name: "threadId", optional: true, id: true}, {name: "runId", optional: true, id: true}, {name: "parentRunId", optional: true},
		{name: "input.messages", absent: "[]", optional: true}, {name: "input.resume", absent: "[]", optional: true},
	},
	event.TypeRunFinished: {
		{name: "threadId", optional: true, id: true}, {name: "runId", optional: true, id: true},
		{name: "outcome", absent: `{"type":"success"}`}, {name: "result"},
	},
	event.TypeRunError:     {{name: "message"}, {name: "code"}},
	event.TypeStepStarted:  {{name: "stepName"}, fieldSubagentID},
	event.TypeStepFinished: {{name: "stepName"}, fieldSubagentID},

	event.TypeTextMessageStart: {fieldMessageID, {name: "role", absent: `"assistant"`}, {name: "name"}, fieldSubagentID, fieldMetadata},
	event.TypeTextMessageEnd:   {fieldMessageID, fieldSubagentID, fieldMetadata},
	event.TypeTextMessageChunk: {fieldMessageID, {name: "role", absent: `"assistant"`}, {name: "name"}, fieldSubagentID},

	event.TypeToolCallStart:  {fieldCallID, {name: "toolCallName"}, fieldParentID, fieldSubagentID, fieldMetadata},
	event.TypeToolCallEnd:    {fieldCallID, fieldSubagentID, fieldMetadata},
	event.TypeToolCallChunk:  {fieldCallID, {name: "toolCallName"}, fieldParentID, fieldSubagentID},
	event.TypeToolCallResult: {fieldCallID, fieldMessageID, {name: "content"}, {name: "role", absent: `"tool"`}, fieldSubagentID, fieldMetadata},

	event.TypeStateSnapshot:    {{name: "snapshot", null: true}, fieldSubagentID},
	event.TypeStateDelta:       {{name: "delta"}, fieldSubagentID},
	event.TypeMessagesSnapshot: {{name: "messages"}, fieldMetadata},
	event.TypeActivitySnapshot: {fieldMessageID, {name: "activityType"}, {name: "content"}, {name: "replace", absent: "true"}, fieldSubagentID, fieldMetadata},
	event.TypeActivityDelta:    {fieldMessageID, {name: "activityType"}, {name: "patch"}, fieldSubagentID, fieldMetadata},

	event.TypeReasoningStart:          {fieldMessageID, fieldSubagentID},
	event.TypeReasoningEnd:            {fieldMessageID, fieldSubagentID},
	event.TypeReasoningMessageStart:   {fieldMessageID, {name: "role", absent: `"reasoning"`}, fieldSubagentID, fieldMetadata},
	event.TypeReasoningMessageEnd:     {fieldMessageID, fieldSubagentID, fieldMetadata},
	event.TypeReasoningMessageChunk:   {fieldMessageID, fieldSubagentID},
	event.TypeReasoningEncryptedValue: {{name: "subtype"}, {name: "entityId", id: true}, {name: "encryptedValue"}, fieldSubagentID},

	event.TypeRaw:    {{name: "event", null: true}, {name: "source"}, fieldSubagentID},
	event.TypeCustom: {{name: "name"}, {name: "value", null: true}, fieldSubagentID},

	event.TypeSubagentStarted: {
		fieldSubagentID, {name: "name"}, {name: "description"}, {name: "parentSubagentRunId", id: true},
		{name: "parentToolCallId", id: true}, fieldParentID,
	},
	event.TypeSubagentFinished: {fieldSubagentID, {name: "result"}, {name: "outcome", absent: `{"type":"success"}`}},
	event.TypeSubagentError:    {fieldSubagentID, {name: "message"}, {name: "code"}},

	event.TypeThinkingStart:            {{name: "title"}},
	event.TypeThinkingEnd:              {},
	event.TypeThinkingTextMessageStart: {},
	event.TypeThinkingTextMessageEnd:   {},
}

// Fields that many types have. fieldSubagentID names the subagent from which an event comes.
var (
	fieldMessageID  = comparedField{name: "messageId", id: true}
	fieldCallID     = comparedField{name: "toolCallId", id: true}
	fieldParentID   = comparedField{name: "parentMessageId", id: true}
	fieldSubagentID = comparedField{name: "subagentRunId", id: true}
	fieldMetadata   = comparedField{name: "metadata"}
)

// ignoredAnywhere reports whether a field is ignored in types that have no entry in the table.
func ignoredAnywhere(name []byte) bool {
	return string(name) == "timestamp" || string(name) == "rawEvent"
}

// difference describes how two events differ: the first field, and whether only ids differ.
type difference struct {
	field   string
	onlyIDs bool
}

// differ compares the fields of two events, except their deltas. RUN_STARTED and RUN_FINISHED can omit the ids of the
// run. runIDs contains the values for these.
func differ(stored, replayed *item, runIDs map[string]string) (d difference, differs bool) {
	if stored.typ != replayed.typ {
		return difference{field: "type"}, true
	}
	fields, known := compared[stored.typ]
	// The table lists no fields for this type, or one event is a chunk that belongs to no message or tool call.
	if !known || stored.orphanChunk || replayed.orphanChunk {
		return differAnywhere(stored, replayed)
	}
	d.onlyIDs = true
	for _, f := range fields {
		if sameField(f, valueOf(stored.fields, f.name), valueOf(replayed.fields, f.name), runIDs) {
			continue
		}
		if !differs {
			d.field, differs = f.name, true
		}
		d.onlyIDs = d.onlyIDs && f.id
	}
	return d, differs
}

func sameField(f comparedField, stored, replayed []byte, runIDs map[string]string) bool {
	if !f.null {
		stored, replayed = withoutNull(stored), withoutNull(replayed)
	}
	if replayed == nil && f.optional {
		return true
	}
	// The stored event omits runId or threadId, and the replayed one has it. Then it must be the id of this run or thread.
	if stored == nil && f.optional && f.id {
		id, known := runIDs[f.name]
		return !known || textOf(replayed) == id
	}
	return sameJSON(orAbsent(stored, f), orAbsent(replayed, f))
}

// withoutNull returns nil for null, because producers write null for an absent field.
func withoutNull(value []byte) []byte {
	if string(value) == "null" {
		return nil
	}
	return value
}

func orAbsent(value []byte, f comparedField) []byte {
	if value == nil && f.absent != "" {
		return []byte(f.absent)
	}
	return value
}

// differAnywhere compares all fields.
func differAnywhere(stored, replayed *item) (difference, bool) {
	for _, m := range stored.fields {
		other := find(replayed.fields, string(m.name))
		if !ignoredAnywhere(m.name) && (other == nil || !sameJSON(m.value, other.value)) {
			return difference{field: string(m.name)}, true
		}
	}
	for _, m := range replayed.fields {
		if !ignoredAnywhere(m.name) && find(stored.fields, string(m.name)) == nil {
			return difference{field: string(m.name)}, true
		}
	}
	return difference{}, false
}

// hint recognises the most frequent mistakes in the setup of the new host.
func (d difference) hint(t event.Type) string {
	switch {
	case !d.onlyIDs:
		return ""
	case t == event.TypeRunStarted || t == event.TypeRunFinished:
		return "only " + d.field + " differs: the replay was made under another " + d.field +
			" than this run's; the successor must use the ids of the run that it takes over"
	}
	return "only ids differ: the replay was made with fresh ids; derive ids from the run and their position in it, " +
		"or record them, so that a second execution gives the same"
}
