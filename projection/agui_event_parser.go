package projection

import (
	"bytes"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Each fold begins by parsing an event. The parser decodes nothing: in one pass, it finds where the fields are that folds read.

// field is the number of an event's field that at least one fold reads.
type field uint8

const (
	fType field = iota
	fMessageID
	fToolCallID
	fToolCallName
	fParentMessageID
	fRole
	fName
	fDelta
	fContent
	fSubagent
	fMetadata
	fRawEvent
	fSnapshot
	fMessages
	fActivityType
	fReplace
	fPatch
	fSubtype
	fEntityID
	fEncryptedValue
	fInput
	fOutcome
	fStepName
	fDescription
	fParentSubagent
	fParentToolCall
	fMessage
	fCode
	fUsage
	fResult
	fVersion
	fSeq
	fChunk
	fTimestamp
	fValue
	fieldCount
)

// eventFields is a parsed event: its type, and the positions of its fields in raw. If a field is absent or null, its range
// is empty. If a name appears more than once, the last one counts, as in JSON.parse.
type eventFields struct {
	raw []byte
	typ event.Type
	at  [fieldCount]struct{ from, to uint32 }
}

// get returns the field's JSON value, or nil when it is absent.
func (f *eventFields) get(n field) []byte {
	r := f.at[n]
	if r.to == 0 {
		return nil
	}
	return f.raw[r.from:r.to]
}

func (f *eventFields) has(n field) bool { return f.at[n].to != 0 }

// body returns the text between the quotes of a string field, or nil if it is absent.
func (f *eventFields) body(n field) []byte {
	v := f.get(n)
	if len(v) < 2 {
		return nil
	}
	return v[1 : len(v)-1]
}

// key returns the decoded text of a string field, for use as a map key. For an absent field it returns jsonbytes.AbsentID, a text that no
// JSON string can have.
func (f *eventFields) key(n field) []byte { return jsonbytes.KeyBytes(f.get(n)) }

// parse parses raw. It returns false for events that no fold can use: unknown types, and events without the fields
// that say what they are about. Old logs, and runs that were created as lenient, can contain events that AG-UI's own client
// library rejects. From these, parse reads as much as possible.
func (f *eventFields) parse(raw []byte) bool {
	if !f.scan(raw) {
		return false
	}
	if !f.has(fType) && f.has(fChunk) && f.has(fSeq) && f.has(fVersion) {
		// Some runs contain records with the form {"v":1,"seq":n,"chunk":{event}}.
		if !f.scan(f.get(fChunk)) {
			return false
		}
	}
	if v := f.get(fType); scan.IsString(v) {
		f.typ = event.TypeOf(string(jsonbytes.KeyBytes(v)))
	}
	return f.typ != event.TypeUnknown && f.wellFormed()
}

// scan finds the fields of an object. It returns false if raw is not a complete object.
func (f *eventFields) scan(raw []byte) bool {
	*f = eventFields{raw: raw}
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
		if n < fieldCount && scan.IsNull(value) && n != fSnapshot {
			f.drop(n) // producers write null for an absent field
		} else if n < fieldCount {
			// value is a slice of raw, so its capacity shows where it starts.
			from := cap(raw) - cap(value)
			f.at[n].from, f.at[n].to = uint32(from), uint32(from+len(value))
		}
	}
}

// fieldOf returns the number of the field with this name, or fieldCount if no fold reads it.
func fieldOf(name []byte) field {
	switch string(name) {
	case "type":
		return fType
	case "messageId":
		return fMessageID
	case "toolCallId":
		return fToolCallID
	case "toolCallName":
		return fToolCallName
	case "parentMessageId":
		return fParentMessageID
	case "role":
		return fRole
	case "name":
		return fName
	case "delta":
		return fDelta
	case "content":
		return fContent
	case "subagentRunId":
		return fSubagent
	case "metadata":
		return fMetadata
	case "rawEvent":
		return fRawEvent
	case "snapshot":
		return fSnapshot
	case "messages":
		return fMessages
	case "activityType":
		return fActivityType
	case "replace":
		return fReplace
	case "patch":
		return fPatch
	case "subtype":
		return fSubtype
	case "entityId":
		return fEntityID
	case "encryptedValue":
		return fEncryptedValue
	case "input":
		return fInput
	case "outcome":
		return fOutcome
	}
	return rareFieldOf(name)
}

// rareFieldOf is the second half of [fieldOf].
func rareFieldOf(name []byte) field {
	switch string(name) {
	case "stepName":
		return fStepName
	case "description":
		return fDescription
	case "parentSubagentRunId":
		return fParentSubagent
	case "parentToolCallId":
		return fParentToolCall
	case "message":
		return fMessage
	case "code":
		return fCode
	case "usage":
		return fUsage
	case "result":
		return fResult
	case "v":
		return fVersion
	case "seq":
		return fSeq
	case "chunk":
		return fChunk
	case "timestamp":
		return fTimestamp
	case "value":
		return fValue
	}
	return fieldCount
}
