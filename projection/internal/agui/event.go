package agui

import (
	"bytes"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Each fold begins by parsing an event. The parser decodes nothing: in one pass, it finds where the fields are that folds read.

// Field is the number of an event's field that at least one fold reads.
type Field uint8

// The fields that the folds read.
const (
	FieldType Field = iota
	FieldMessageID
	FieldToolCallID
	FieldToolCallName
	FieldParentMessageID
	FieldRole
	FieldName
	FieldDelta
	FieldContent
	FieldSubagent
	FieldMetadata
	FieldRawEvent
	FieldSnapshot
	FieldMessages
	FieldActivityType
	FieldReplace
	FieldPatch
	FieldSubtype
	FieldEntityID
	FieldEncryptedValue
	FieldInput
	FieldOutcome
	FieldStepName
	FieldDescription
	FieldParentSubagent
	FieldParentToolCall
	FieldMessage
	FieldCode
	FieldUsage
	FieldResult
	FieldVersion
	FieldSeq
	FieldChunk
	FieldTimestamp
	FieldValue
	fieldCount
)

// Event is a parsed event: its type, and the positions of its fields in Raw. If a field is absent or null, its range
// is empty. If a name appears more than once, the last one counts, as in JSON.parse.
type Event struct {
	Raw  []byte
	Type event.Type
	at   [fieldCount]struct{ from, to uint32 }
}

// Get returns the field's JSON value, or nil when it is absent.
func (f *Event) Get(n Field) []byte {
	r := f.at[n]
	if r.to == 0 {
		return nil
	}
	return f.Raw[r.from:r.to]
}

// Has reports whether a field is present and not null.
func (f *Event) Has(n Field) bool { return f.at[n].to != 0 }

// Body returns the text between the quotes of a string field, or nil if it is absent.
func (f *Event) Body(n Field) []byte {
	v := f.Get(n)
	if len(v) < 2 {
		return nil
	}
	return v[1 : len(v)-1]
}

// Key returns the decoded text of a string field, for use as a map key. For an absent field it returns jsonbytes.AbsentID, a text that no
// JSON string can have.
func (f *Event) Key(n Field) []byte { return jsonbytes.KeyBytes(f.Get(n)) }

// Parse parses raw. It returns false for events that no fold can use: unknown types, and events without the fields
// that say what they are about. Old logs, and runs that were created as lenient, can contain events that AG-UI's own client
// library rejects. From these, parse reads as much as possible.
func (f *Event) Parse(raw []byte) bool {
	if !f.scan(raw) {
		return false
	}
	if !f.Has(FieldType) && f.Has(FieldChunk) && f.Has(FieldSeq) && f.Has(FieldVersion) {
		// Some runs contain records with the form {"v":1,"seq":n,"chunk":{event}}.
		if !f.scan(f.Get(FieldChunk)) {
			return false
		}
	}
	if v := f.Get(FieldType); scan.IsString(v) {
		f.Type = event.TypeOf(string(jsonbytes.KeyBytes(v)))
	}
	return f.Type != event.TypeUnknown && f.wellFormed()
}

// scan finds the fields of an object. It returns false if raw is not a complete object.
func (f *Event) scan(raw []byte) bool {
	*f = Event{Raw: raw}
	m := scan.Fields(raw)
	for {
		name, value, ok := m.Next()
		if !ok {
			return !m.Broken
		}
		if bytes.IndexByte(name, '\\') >= 0 {
			name = scan.Unescape(name)
		}
		n := fieldOf(name)
		// A state can be null, so a snapshot keeps that value.
		if n < fieldCount && scan.IsNull(value) && n != FieldSnapshot {
			f.Drop(n) // producers write null for an absent field
		} else if n < fieldCount {
			// value is a slice of raw, so its capacity shows where it starts.
			from := cap(raw) - cap(value)
			f.at[n].from, f.at[n].to = uint32(from), uint32(from+len(value))
		}
	}
}

// fieldOf returns the number of the field with this name, or fieldCount if no fold reads it.
func fieldOf(name []byte) Field {
	switch string(name) {
	case "type":
		return FieldType
	case "messageId":
		return FieldMessageID
	case "toolCallId":
		return FieldToolCallID
	case "toolCallName":
		return FieldToolCallName
	case "parentMessageId":
		return FieldParentMessageID
	case "role":
		return FieldRole
	case "name":
		return FieldName
	case "delta":
		return FieldDelta
	case "content":
		return FieldContent
	case "subagentRunId":
		return FieldSubagent
	case "metadata":
		return FieldMetadata
	case "rawEvent":
		return FieldRawEvent
	case "snapshot":
		return FieldSnapshot
	case "messages":
		return FieldMessages
	case "activityType":
		return FieldActivityType
	case "replace":
		return FieldReplace
	case "patch":
		return FieldPatch
	case "subtype":
		return FieldSubtype
	case "entityId":
		return FieldEntityID
	case "encryptedValue":
		return FieldEncryptedValue
	case "input":
		return FieldInput
	case "outcome":
		return FieldOutcome
	}
	return rareFieldOf(name)
}

// rareFieldOf is the second half of [fieldOf].
func rareFieldOf(name []byte) Field {
	switch string(name) {
	case "stepName":
		return FieldStepName
	case "description":
		return FieldDescription
	case "parentSubagentRunId":
		return FieldParentSubagent
	case "parentToolCallId":
		return FieldParentToolCall
	case "message":
		return FieldMessage
	case "code":
		return FieldCode
	case "usage":
		return FieldUsage
	case "result":
		return FieldResult
	case "v":
		return FieldVersion
	case "seq":
		return FieldSeq
	case "chunk":
		return FieldChunk
	case "timestamp":
		return FieldTimestamp
	case "value":
		return FieldValue
	}
	return fieldCount
}

// Withdraws reports whether the event withdraws its message or call; see [event.WithdrawnKey].
func (f *Event) Withdraws() bool {
	switch f.Type {
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd, event.TypeToolCallEnd:
		return f.Has(FieldMetadata) && string(scan.Field(f.Get(FieldMetadata), event.WithdrawnKey)) == "true"
	}
	return false
}
