package export

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// message is a decoded message of a transcript. A field that has another form counts as absent.
type message struct {
	id         string
	role, name string
	content    []byte // JSON, or nil
	calls      []call
	callID     string              // of a result
	errorText  string              // of a result
	encrypted  string              // its encryptedValue
	activity   string              // its activityType
	metadata   []byte              // JSON, or nil
	isLeftOut  func(part int) bool // whether the part of content with this index must not be exported. nil: all are exported
}

// call is a tool call of a message.
type call struct {
	id, name, arguments string
	metadata            []byte
}

func decode(messages []json.RawMessage) []message {
	all := make([]message, len(messages))
	for i, raw := range messages {
		m := &all[i]
		fields := scan.Fields(raw)
		for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
			m.set(string(name), v)
		}
	}
	return all
}

func (m *message) set(name string, v []byte) {
	switch name {
	case "id":
		m.id = text(v)
	case "role":
		m.role = text(v)
	case "name":
		m.name = text(v)
	case "content":
		m.content = v
	case "toolCallId":
		m.callID = text(v)
	case "error":
		m.errorText = text(v)
	case "encryptedValue":
		m.encrypted = text(v)
	case "activityType":
		m.activity = text(v)
	case "metadata":
		m.metadata = v
	case "toolCalls":
		calls := scan.Elements(v)
		for c, ok := calls.Next(); ok; c, ok = calls.Next() {
			m.calls = append(m.calls, call{text(c, "id"), text(c, "function", "name"), text(c, "function", "arguments"), field(c, "metadata")})
		}
	}
}

// interrupted reports whether a tool's result is only a placeholder, because the call was interrupted.
func (m *message) interrupted() bool { return string(field(m.metadata, "interrupted")) == "true" }

// UnansweredSuffix follows the call's id in the id of a placeholder, which an envelope or a prompt adds for a call without a
// result. An envelope is the shortened transcript of a thread that a new run gets.
const UnansweredSuffix = "-unanswered"

// unfinished reports whether a result does not come from the tool: the call was interrupted, has no result, or was denied.
func (m *message) unfinished() bool {
	return m.interrupted() || m.id == m.callID+UnansweredSuffix || string(field(m.metadata, "denied")) == "true"
}

// failed reports whether a result reports an error.
func (m *message) failed() bool { return event.MarksFailure(m.metadata) || m.errorText != "" }

// field returns the value at a path of field names, or nil. If a name appears twice, the last one counts.
func field(value []byte, path ...string) []byte {
	for _, want := range path {
		fields := scan.Fields(value)
		value = nil
		for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
			if string(scan.Text(name)) == want {
				value = v
			}
		}
	}
	return value
}

// text returns the string at a path of field names, or "" if there is none.
func text(value []byte, path ...string) string {
	if value = field(value, path...); !scan.IsString(value) {
		return ""
	}
	if value = scan.Text(value[1 : len(value)-1]); !utf8.Valid(value) {
		value = bytes.ToValidUTF8(value, []byte("\uFFFD"))
	}
	return string(value)
}

// encode returns a value of this package as JSON. Raw JSON in it keeps its numbers.
func encode(v any) json.RawMessage {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // the values consist of strings and of JSON that was checked
	return bytes.TrimSpace(b.Bytes())
}
