package projection

import (
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// parseMessages reads a messages array as the published AG-UI client does: fields that the protocol does not describe are
// dropped. There are two differences. A message with an unknown role is kept with its role, while the client ignores
// it. And if a field has the wrong form, the message is kept with the fields that can be read, while the client
// fails. If raw is not an array, parseMessages returns false.
func parseMessages(raw []byte) ([]*message, bool) {
	var msgs []*message
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if scan.IsObject(v) {
			msgs = append(msgs, parseMessage(v))
		}
	}
	return msgs, !it.Broken
}

// parseMessage reads one message. Its string fields stay JSON strings, with their quotes.
func parseMessage(raw []byte) *message {
	// For a role that AG-UI does not define, the field activityType stores the role's name.
	m := &message{role: roleOther, activityType: `"unknown"`}
	if r := scan.Field(raw, "role"); scan.IsString(r) {
		if known := roleOf(r[1 : len(r)-1]); known != roleNone {
			m.role, m.activityType = known, ""
		} else {
			m.activityType = string(r)
		}
	}
	it := scan.Fields(raw)
	for name, v, ok := it.Next(); ok; name, v, ok = it.Next() {
		m.set(string(scan.Text(name)), v)
	}
	// The content of an activity is always a JSON object (doc), so a missing one becomes empty.
	if m.role == roleActivity && m.doc == nil {
		m.kind, m.doc = contentDoc, jsonpatch.NewDocument([]byte("{}"))
	}
	// An envelope is the shortened transcript that a new run gets. A host can send it back inside a message.
	m.removeEnvelopes()
	return m
}

// set stores one field.
func (m *message) set(name string, v []byte) {
	switch name {
	case "content":
		m.setContent(v)
	case "metadata":
		m.meta = metadata{}
		m.meta.merge(v)
	case "toolCalls":
		if m.role == roleAssistant && scan.IsArray(v) {
			m.calls, m.hasCalls = parseCalls(v), true
		}
	default:
		if p := m.stringField(name); p != nil && scan.IsString(v) {
			*p = string(v)
		}
	}
}

// stringField returns where the message stores the JSON field with this name, or nil if its role has no such string field.
func (m *message) stringField(name string) *string {
	switch name {
	case "id":
		return &m.id
	case "subagentRunId":
		return &m.subagent
	case "name":
		// The roles up to roleUser are developer, system, assistant and user.
		if m.role <= roleUser || m.role == roleOther {
			return &m.name
		}
	case "encryptedValue":
		if m.role != roleActivity {
			return &m.encrypted
		}
	case "toolCallId":
		if m.role == roleTool {
			return &m.toolCallID
		}
	case "error":
		if m.role == roleTool {
			return &m.errorText
		}
	case "activityType":
		if m.role == roleActivity {
			return &m.activityType
		}
	}
	return nil
}

// setContent sets content to a JSON value, or to none if v is nil. The content of an activity must be an object.
func (m *message) setContent(v []byte) {
	m.kind, m.text, m.doc = contentNone, nil, nil
	switch {
	case v == nil || scan.IsNull(v):
	case m.role == roleActivity:
		if !scan.IsObject(v) {
			return
		}
		m.kind, m.doc = contentDoc, jsonpatch.NewDocument(v)
	case scan.IsString(v):
		// The text is stored without its quotes, and its escapes stay.
		m.kind, m.text = contentText, append([]byte(nil), v[1:len(v)-1]...)
	case scan.IsArray(v):
		m.kind, m.text = contentJSON, normalizedParts(v)
		if m.role != roleUser && m.role != roleTool && m.role != roleOther {
			m.setText(m.plainText()) // messages with these roles can have only text
		}
	default:
		m.setText(string(v))
	}
}

func parseCalls(raw []byte) []*call {
	var calls []*call
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if scan.IsObject(v) {
			calls = append(calls, parseCall(v))
		}
	}
	return calls
}

func parseCall(raw []byte) *call {
	c := new(call)
	it := scan.Fields(raw)
	for name, v, ok := it.Next(); ok; name, v, ok = it.Next() {
		switch string(scan.Text(name)) {
		case "id":
			if scan.IsString(v) {
				c.id = string(v)
			}
		case "encryptedValue":
			if scan.IsString(v) {
				c.encrypted = string(v)
			}
		case "metadata":
			c.meta = metadata{}
			c.meta.merge(v)
		case "function":
			c.setFunction(v)
		}
	}
	return c
}

func (c *call) setFunction(raw []byte) {
	if name := scan.Field(raw, "name"); scan.IsString(name) {
		c.name = string(name)
	}
	switch args := scan.Field(raw, "arguments"); {
	case scan.IsString(args):
		c.args = append([]byte(nil), args[1:len(args)-1]...)
	case args != nil && !scan.IsNull(args):
		c.args = jsonbytes.BodyOf(string(args)) // some hosts send them as JSON, not as a string
	}
}
