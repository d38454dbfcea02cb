package chat

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// Role is the role of a message. The numbers are persisted.
type Role uint8

const (
	RoleNone      Role = 0
	RoleDeveloper Role = 1
	RoleSystem    Role = 2
	RoleAssistant Role = 3
	RoleUser      Role = 4
	RoleTool      Role = 5
	RoleReasoning Role = 6
	RoleActivity  Role = 7
	RoleOther     Role = 8 // a role that AG-UI does not define
)

// RoleNames has the name of each role up to [RoleActivity].
var RoleNames = [...]string{"", "developer", "system", "assistant", "user", "tool", "reasoning", "activity"}

// RoleOf returns the role with a name, or RoleNone. body is the name as the body of a JSON string: without quotes, still escaped.
func RoleOf(body []byte) Role {
	name := scan.Text(body)
	for r, s := range RoleNames {
		if r > 0 && s == string(name) {
			return Role(r)
		}
	}
	return RoleNone
}

// TextRole is RoleOf for the roles that TEXT_MESSAGE_START can have.
func TextRole(body []byte) Role {
	if r := RoleOf(body); r <= RoleUser {
		return r
	}
	return RoleNone
}

// ContentKind says how a message's content is stored. The numbers are persisted.
type ContentKind uint8

const (
	ContentNone ContentKind = 0 // no content field
	ContentText ContentKind = 1 // Text is the body of a JSON string
	ContentJSON ContentKind = 2 // Text is a JSON value: an array of parts
	ContentDoc  ContentKind = 3 // Doc is an activity's content
)

// Message is one message of the transcript. Its string fields are JSON strings with quotes, as they were received, or ""
// if absent.
type Message struct {
	ID           string
	Role         Role
	Kind         ContentKind
	Text         []byte
	Doc          *jsonpatch.Document
	Name         string
	Calls        []*ToolCall
	HasCalls     bool // an empty toolCalls array differs from an absent one
	ToolCallID   string
	ErrorText    string
	ActivityType string // for RoleOther, the role as it was sent
	Encrypted    string
	Subagent     string // subagentRunId
	Meta         Metadata
	Shared       bool   // can be at several positions of the transcript, after a MESSAGES_SNAPSHOT
	IsSummary    bool   // only in a conversation that package prompt has shortened
	Hash         uint64 // of its JSON; 0: not computed since the last change
}

// ToolCall is one entry of an assistant message's toolCalls.
type ToolCall struct {
	ID        string
	Name      string
	Args      []byte // body of a JSON string
	Encrypted string
	Meta      Metadata
}

// Untrusted reports whether the message has the mark [event.UntrustedKey].
func (m *Message) Untrusted() bool { return m.Meta.IsTrue(event.UntrustedKey) }

// AppendText appends a delta, which is the body of a JSON string. If the content is not text, it is removed first, as
// in AG-UI's published client.
func (m *Message) AppendText(body []byte) {
	if m.Kind != ContentText {
		m.Kind, m.Text, m.Doc = ContentText, nil, nil
	}
	m.Text = append(m.Text, body...)
}

// AppendJSON appends the message in the form of AG-UI.
func (m *Message) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	dst = jsonbytes.AppendField(dst, "id", m.ID)
	if m.Role == RoleOther {
		dst = jsonbytes.AppendField(dst, "role", m.ActivityType)
		dst = jsonbytes.AppendField(dst, "name", m.Name)
	} else {
		dst = jsonbytes.AppendField(dst, "role", `"`+RoleNames[m.Role]+`"`)
		dst = jsonbytes.AppendField(dst, "name", m.Name)
		dst = jsonbytes.AppendField(dst, "activityType", m.ActivityType)
	}
	if m.Kind != ContentNone {
		dst = m.AppendContent(jsonbytes.AppendFieldName(dst, "content"))
	}
	if m.HasCalls {
		dst = append(jsonbytes.AppendFieldName(dst, "toolCalls"), '[')
		for i, c := range m.Calls {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = c.appendJSON(dst)
		}
		dst = append(dst, ']')
	}
	dst = jsonbytes.AppendField(dst, "toolCallId", m.ToolCallID)
	dst = jsonbytes.AppendField(dst, "error", m.ErrorText)
	dst = jsonbytes.AppendField(dst, "subagentRunId", m.Subagent)
	dst = jsonbytes.AppendField(dst, "encryptedValue", m.Encrypted)
	if m.Meta.Set {
		dst = m.Meta.AppendJSON(jsonbytes.AppendFieldName(dst, "metadata"))
	}
	return append(dst, '}')
}

// AppendContent appends the content as JSON, or nothing if there is none.
func (m *Message) AppendContent(dst []byte) []byte {
	switch m.Kind {
	case ContentText:
		dst = append(append(dst, '"'), m.Text...)
		return append(dst, '"')
	case ContentJSON:
		return append(dst, m.Text...)
	case ContentDoc:
		return m.Doc.AppendJSON(dst)
	}
	return dst
}

func (c *ToolCall) appendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	dst = jsonbytes.AppendField(dst, "id", c.ID)
	dst = append(jsonbytes.AppendFieldName(dst, "type"), `"function","function":{`...)
	dst = jsonbytes.AppendField(dst, "name", c.Name)
	dst = append(jsonbytes.AppendFieldName(dst, "arguments"), '"')
	dst = append(append(dst, c.Args...), '"', '}')
	dst = jsonbytes.AppendField(dst, "encryptedValue", c.Encrypted)
	if c.Meta.Set {
		dst = c.Meta.AppendJSON(jsonbytes.AppendFieldName(dst, "metadata"))
	}
	return append(dst, '}')
}

// Overhead is the approximate size of a message or a call without its content.
const Overhead = 64

// Size estimates the serialised size in bytes.
func (m *Message) Size() int {
	n := Overhead + len(m.ID) + len(m.Text) + len(m.Name) + len(m.ToolCallID) + len(m.ErrorText) +
		len(m.ActivityType) + len(m.Encrypted) + len(m.Subagent) + m.Meta.Size()
	if m.Doc != nil {
		n += m.Doc.Size
	}
	for _, c := range m.Calls {
		n += c.Size()
	}
	return n
}

// Size estimates the serialised size in bytes.
func (c *ToolCall) Size() int {
	return Overhead + len(c.ID) + len(c.Name) + len(c.Args) + len(c.Encrypted) + c.Meta.Size()
}

// SetText replaces the content by a decoded text.
func (m *Message) SetText(s string) { m.Kind, m.Text = ContentText, jsonbytes.BodyOf(s) }

// PlainText returns the content as readable text.
func (m *Message) PlainText() string {
	if m.Kind == ContentText {
		return jsonbytes.Decoded(jsonbytes.WithQuotes(m.Text))
	}
	var parts []string
	it := scan.Elements(m.Text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if text := scan.Field(v, "text"); scan.IsString(text) {
			parts = append(parts, jsonbytes.GoString(text))
		} else {
			parts = append(parts, "["+jsonbytes.GoString(scan.Field(v, "type"))+" left out]")
		}
	}
	return strings.Join(parts, "\n")
}

// HasProviderData reports whether a reasoning message can have a provider's signature. The AI SDK stores signatures in the metadata.
func (m *Message) HasProviderData() bool { return m.Encrypted != "" || m.Meta.Set }

// FailureMarks are the fields of a result's metadata that say that the tool has not succeeded.
var FailureMarks = []string{"failed", "interrupted", "denied"}

// IsUnsuccessful reports whether m is a result with one of the [FailureMarks].
func (m *Message) IsUnsuccessful() bool {
	return m.Role == RoleTool && slices.ContainsFunc(FailureMarks, m.Meta.IsTrue)
}

// IsResultOrActivity reports whether m can stand between a call and its result. Activities can, because they are not sent to models.
func (m *Message) IsResultOrActivity() bool { return m.Role == RoleTool || m.Role == RoleActivity }

// AppendMessages appends the messages as a JSON array.
func AppendMessages(dst []byte, list []*Message) []byte {
	size := 0
	for _, m := range list {
		size += m.Size()
	}
	dst = append(slices.Grow(dst, size), '[') // otherwise a long thread is copied several times while it grows
	for i, m := range list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = m.AppendJSON(dst)
	}
	return append(dst, ']')
}
