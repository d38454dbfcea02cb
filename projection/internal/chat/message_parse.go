package chat

import (
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// ParseMessages reads a messages array as the published AG-UI client does: fields that the protocol does not describe are
// dropped. There are two differences. A message with an unknown role is kept with its role, while the client ignores
// it. And if a field has the wrong form, the message is kept with the fields that can be read, while the client
// fails. If raw is not an array, ParseMessages returns false.
func ParseMessages(raw []byte) ([]*Message, bool) {
	var msgs []*Message
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if scan.IsObject(v) {
			msgs = append(msgs, ParseMessage(v))
		}
	}
	return msgs, !it.Broken
}

// ParseMessage reads one message. Its string fields stay JSON strings, with their quotes.
func ParseMessage(raw []byte) *Message {
	// For a role that AG-UI does not define, the field ActivityType stores the role's name.
	m := &Message{Role: RoleOther, ActivityType: `"unknown"`}
	if r := scan.Field(raw, "role"); scan.IsString(r) {
		if known := RoleOf(r[1 : len(r)-1]); known != RoleNone {
			m.Role, m.ActivityType = known, ""
		} else {
			m.ActivityType = string(r)
		}
	}
	it := scan.Fields(raw)
	for name, v, ok := it.Next(); ok; name, v, ok = it.Next() {
		m.set(string(scan.Text(name)), v)
	}
	// The content of an activity is always a JSON object (doc), so a missing one becomes empty.
	if m.Role == RoleActivity && m.Doc == nil {
		m.Kind, m.Doc = ContentDoc, jsonpatch.NewDocument([]byte("{}"))
	}
	// An envelope is the shortened transcript that a new run gets. A host can send it back inside a message.
	m.removeEnvelopes()
	return m
}

// set stores one field.
func (m *Message) set(name string, v []byte) {
	switch name {
	case "content":
		m.SetContent(v)
	case "metadata":
		m.Meta = Metadata{}
		m.Meta.Merge(v)
	case "toolCalls":
		if m.Role == RoleAssistant && scan.IsArray(v) {
			m.Calls, m.HasCalls = parseCalls(v), true
		}
	default:
		if p := m.stringField(name); p != nil && scan.IsString(v) {
			*p = string(v)
		}
	}
}

// stringField returns where the message stores the JSON field with this name, or nil if its role has no such string field.
func (m *Message) stringField(name string) *string {
	switch name {
	case "id":
		return &m.ID
	case "subagentRunId":
		return &m.Subagent
	case "name":
		// The roles up to RoleUser are developer, system, assistant and user.
		if m.Role <= RoleUser || m.Role == RoleOther {
			return &m.Name
		}
	case "encryptedValue":
		if m.Role != RoleActivity {
			return &m.Encrypted
		}
	case "toolCallId":
		if m.Role == RoleTool {
			return &m.ToolCallID
		}
	case "error":
		if m.Role == RoleTool {
			return &m.ErrorText
		}
	case "activityType":
		if m.Role == RoleActivity {
			return &m.ActivityType
		}
	}
	return nil
}

// SetContent sets content to a JSON value, or to none if v is nil. The content of an activity must be an object.
func (m *Message) SetContent(v []byte) {
	m.Kind, m.Text, m.Doc = ContentNone, nil, nil
	switch {
	case v == nil || scan.IsNull(v):
	case m.Role == RoleActivity:
		if !scan.IsObject(v) {
			return
		}
		m.Kind, m.Doc = ContentDoc, jsonpatch.NewDocument(v)
	case scan.IsString(v):
		// The text is stored without its quotes, and its escapes stay.
		m.Kind, m.Text = ContentText, append([]byte(nil), v[1:len(v)-1]...)
	case scan.IsArray(v):
		m.Kind, m.Text = ContentJSON, normalizedParts(v)
		if m.Role != RoleUser && m.Role != RoleTool && m.Role != RoleOther {
			m.SetText(m.PlainText()) // messages with these roles can have only text
		}
	default:
		m.SetText(string(v))
	}
}

func parseCalls(raw []byte) []*ToolCall {
	var calls []*ToolCall
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if scan.IsObject(v) {
			calls = append(calls, parseCall(v))
		}
	}
	return calls
}

func parseCall(raw []byte) *ToolCall {
	c := new(ToolCall)
	it := scan.Fields(raw)
	for name, v, ok := it.Next(); ok; name, v, ok = it.Next() {
		switch string(scan.Text(name)) {
		case "id":
			if scan.IsString(v) {
				c.ID = string(v)
			}
		case "encryptedValue":
			if scan.IsString(v) {
				c.Encrypted = string(v)
			}
		case "metadata":
			c.Meta = Metadata{}
			c.Meta.Merge(v)
		case "function":
			c.setFunction(v)
		}
	}
	return c
}

func (c *ToolCall) setFunction(raw []byte) {
	if name := scan.Field(raw, "name"); scan.IsString(name) {
		c.Name = string(name)
	}
	switch args := scan.Field(raw, "arguments"); {
	case scan.IsString(args):
		c.Args = append([]byte(nil), args[1:len(args)-1]...)
	case args != nil && !scan.IsNull(args):
		c.Args = jsonbytes.BodyOf(string(args)) // some hosts send them as JSON, not as a string
	}
}
