package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// role is the role of a message. The numbers are persisted.
type role uint8

const (
	roleNone      role = 0
	roleDeveloper role = 1
	roleSystem    role = 2
	roleAssistant role = 3
	roleUser      role = 4
	roleTool      role = 5
	roleReasoning role = 6
	roleActivity  role = 7
	roleOther     role = 8 // a role that AG-UI does not define
)

var roleNames = [...]string{"", "developer", "system", "assistant", "user", "tool", "reasoning", "activity"}

// roleOf returns the role with a name, or roleNone. body is the name as the body of a JSON string: without quotes, still escaped.
func roleOf(body []byte) role {
	name := scan.Text(body)
	for r, s := range roleNames {
		if r > 0 && s == string(name) {
			return role(r)
		}
	}
	return roleNone
}

// textRole is roleOf for the roles that TEXT_MESSAGE_START can have.
func textRole(body []byte) role {
	if r := roleOf(body); r <= roleUser {
		return r
	}
	return roleNone
}

// contentKind says how a message's content is stored. The numbers are persisted.
type contentKind uint8

const (
	contentNone contentKind = 0 // no content field
	contentText contentKind = 1 // text is the body of a JSON string
	contentJSON contentKind = 2 // text is a JSON value: an array of parts
	contentDoc  contentKind = 3 // doc is an activity's content
)

// message is one message of the transcript. Its string fields are JSON strings with quotes, as they were received, or ""
// if absent.
type message struct {
	id           string
	role         role
	kind         contentKind
	text         []byte
	doc          *jsonpatch.Document
	name         string
	calls        []*call
	hasCalls     bool // an empty toolCalls array differs from an absent one
	toolCallID   string
	errorText    string
	activityType string // for roleOther, the role as it was sent
	encrypted    string
	subagent     string // subagentRunId
	meta         metadata
	shared       bool   // can be at several positions of the transcript, after a MESSAGES_SNAPSHOT
	isSummary    bool   // only in a [ShortConversation]
	hash         uint64 // of its JSON; 0: not computed since the last [entry.beforeEdit]
}

// call is one entry of an assistant message's toolCalls.
type call struct {
	id        string
	name      string
	args      []byte // body of a JSON string
	encrypted string
	meta      metadata
}

// untrusted reports whether the message has the mark [event.UntrustedKey].
func (m *message) untrusted() bool { return m.meta.isTrue(event.UntrustedKey) }

// appendText appends a delta, which is the body of a JSON string. If the content is not text, it is removed first, as
// in AG-UI's published client.
func (m *message) appendText(body []byte) {
	if m.kind != contentText {
		m.kind, m.text, m.doc = contentText, nil, nil
	}
	m.text = append(m.text, body...)
}

func (m *message) appendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	dst = jsonbytes.AppendField(dst, "id", m.id)
	if m.role == roleOther {
		dst = jsonbytes.AppendField(dst, "role", m.activityType)
		dst = jsonbytes.AppendField(dst, "name", m.name)
	} else {
		dst = jsonbytes.AppendField(dst, "role", `"`+roleNames[m.role]+`"`)
		dst = jsonbytes.AppendField(dst, "name", m.name)
		dst = jsonbytes.AppendField(dst, "activityType", m.activityType)
	}
	if m.kind != contentNone {
		dst = m.appendContent(jsonbytes.AppendFieldName(dst, "content"))
	}
	if m.hasCalls {
		dst = append(jsonbytes.AppendFieldName(dst, "toolCalls"), '[')
		for i, c := range m.calls {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = c.appendJSON(dst)
		}
		dst = append(dst, ']')
	}
	dst = jsonbytes.AppendField(dst, "toolCallId", m.toolCallID)
	dst = jsonbytes.AppendField(dst, "error", m.errorText)
	dst = jsonbytes.AppendField(dst, "subagentRunId", m.subagent)
	dst = jsonbytes.AppendField(dst, "encryptedValue", m.encrypted)
	if m.meta.set {
		dst = m.meta.appendJSON(jsonbytes.AppendFieldName(dst, "metadata"))
	}
	return append(dst, '}')
}

// appendContent appends the content as JSON, or nothing if there is none.
func (m *message) appendContent(dst []byte) []byte {
	switch m.kind {
	case contentText:
		dst = append(append(dst, '"'), m.text...)
		return append(dst, '"')
	case contentJSON:
		return append(dst, m.text...)
	case contentDoc:
		return m.doc.AppendJSON(dst)
	}
	return dst
}

func (c *call) appendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	dst = jsonbytes.AppendField(dst, "id", c.id)
	dst = append(jsonbytes.AppendFieldName(dst, "type"), `"function","function":{`...)
	dst = jsonbytes.AppendField(dst, "name", c.name)
	dst = append(jsonbytes.AppendFieldName(dst, "arguments"), '"')
	dst = append(append(dst, c.args...), '"', '}')
	dst = jsonbytes.AppendField(dst, "encryptedValue", c.encrypted)
	if c.meta.set {
		dst = c.meta.appendJSON(jsonbytes.AppendFieldName(dst, "metadata"))
	}
	return append(dst, '}')
}

// overhead is the approximate size of a message or a call without its content.
const overhead = 64

func (m *message) size() int {
	n := overhead + len(m.id) + len(m.text) + len(m.name) + len(m.toolCallID) + len(m.errorText) +
		len(m.activityType) + len(m.encrypted) + len(m.subagent) + m.meta.size()
	if m.doc != nil {
		n += m.doc.Size
	}
	for _, c := range m.calls {
		n += c.size()
	}
	return n
}

func (c *call) size() int {
	return overhead + len(c.id) + len(c.name) + len(c.args) + len(c.encrypted) + c.meta.size()
}

func (m *metadata) size() int {
	n := 0
	for _, mf := range m.fields {
		n += len(mf.name) + len(mf.value) + 2
	}
	return n
}
