package jsonrpc

import (
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/internal/rawjson"
)

// Message is a request, a notification or a response.
type Message struct {
	ID     json.RawMessage `json:"id,omitempty"` // absent in a notification
	Method string          `json:"method,omitempty"`
	Params json.RawMessage `json:"params,omitempty"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  *Error          `json:"error,omitempty"`
}

// Error is the error of a response.
type Error struct {
	Code    int             `json:"code"`
	Message string          `json:"message"`
	Data    json.RawMessage `json:"data,omitempty"`
}

// The error codes that the specification defines.
const (
	CodeParse          = -32700
	CodeInvalidRequest = -32600
	CodeNoMethod       = -32601
	CodeInvalidParams  = -32602
	CodeInternal       = -32603
)

// MethodCancel is the notification of ACP with which one side cancels its own request.
const MethodCancel = "$/cancel_request"

// CancelledID returns the id of the request that the parameters of [MethodCancel] name, or nil.
func CancelledID(params json.RawMessage) json.RawMessage {
	var p struct {
		RequestID json.RawMessage `json:"requestId"`
	}
	_ = json.Unmarshal(params, &p) // on an error, no request is named
	return p.RequestID
}

// Error returns the message and the code.
func (e *Error) Error() string { return fmt.Sprintf("%s (%d)", e.Message, e.Code) }

// IsRequest reports whether the message asks for a response.
func (m *Message) IsRequest() bool { return m.Method != "" && m.hasID() }

// IsResponse reports whether the message is the response to a request.
func (m *Message) IsResponse() bool { return m.Method == "" && m.hasID() }

func (m *Message) hasID() bool { return len(m.ID) > 0 && string(m.ID) != "null" }

// MarshalJSON adds the version. It writes the result of a response even if it is null.
func (m Message) MarshalJSON() ([]byte, error) {
	type plain Message
	if m.Method == "" && m.Error == nil && len(m.Result) == 0 {
		m.Result = json.RawMessage("null")
	}
	if m.Method == "" && len(m.ID) == 0 {
		m.ID = json.RawMessage("null") // the response to a message that could not be read
	}
	return rawjson.Marshal(struct {
		Version string `json:"jsonrpc"`
		plain
	}{"2.0", plain(m)})
}
