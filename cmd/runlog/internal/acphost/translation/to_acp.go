package translation

import (
	"encoding/json"
	"strings"

	"github.com/runlog/runlog/internal/jsonrpc"
)

// Reader turns the AG-UI events of a session back into messages of the Agent Client Protocol (ACP), for one client such as an
// editor. Most events become the update (session/update) that the agent has originally sent. The end of a run becomes the
// response to the prompt, or a permission request. The reader only remembers which prompt the current run executes, and which
// message is the user's.
type Reader struct {
	session       string
	connection    string
	prompt        *Request // nil: the prompt did not come from a client of the host
	noInput       bool     // the run has no input, so its end is no response to a prompt
	userMessageID string   // the id of the last message that the run has taken from its inbox
}

// NewReader returns a reader for a connection. If reading begins inside a run, prompt is the prompt that the
// run executes.
func NewReader(session, connection string, prompt *Request) *Reader {
	return &Reader{session: session, connection: connection, prompt: prompt}
}

// loggedEvent has the fields of an event that the reader needs.
type loggedEvent struct {
	Type         string          `json:"type"`
	Role         string          `json:"role"`
	Name         string          `json:"name"`
	Delta        json.RawMessage `json:"delta"`
	Message      string          `json:"message"`
	Code         string          `json:"code"`
	MessageID    string          `json:"messageId"`
	ToolCallID   string          `json:"toolCallId"`
	ToolCallName string          `json:"toolCallName"`
	Content      json.RawMessage `json:"content"`
	Value        json.RawMessage `json:"value"`
	Event        json.RawMessage `json:"event"`
	Source       string          `json:"source"`
	RawEvent     json.RawMessage `json:"rawEvent"`
	Input        json.RawMessage `json:"input"`
	Result       json.RawMessage `json:"result"`
	Metadata     struct {
		Interrupted bool   `json:"interrupted"`
		Failed      bool   `json:"failed"`
		Cut         *int64 `json:"cut"` // the original size of an event that [Fit] has shortened
	} `json:"metadata"`
	Outcome struct {
		Type       string            `json:"type"`
		Interrupts []loggedInterrupt `json:"interrupts"`
	} `json:"outcome"`
}

type loggedInterrupt struct {
	ID       string `json:"id"`
	Metadata struct {
		ACP json.RawMessage `json:"acp"`
	} `json:"metadata"`
}

// Message advances the reader by one event, and returns the JSON-RPC message for it, or nil if there is none.
func (r *Reader) Message(raw []byte) json.RawMessage {
	var e loggedEvent
	if json.Unmarshal(raw, &e) != nil {
		return nil
	}
	switch e.Type {
	case "RUN_STARTED":
		r.started(e.Input)
		return nil
	case "RUN_FINISHED":
		return r.finished(e)
	case "RUN_ERROR":
		return r.failed(e)
	}
	if u := r.update(e); len(u) > 0 {
		return r.notification(u)
	}
	return nil
}

func (r *Reader) notification(update json.RawMessage) json.RawMessage {
	return object("jsonrpc", "2.0", "method", "session/update", "params", object("sessionId", r.session, "update", update))
}

// Replay returns the updates for an event of the earlier conversation, for a client that loads the session. They include
// the user's messages, but neither permission requests nor responses.
func (r *Reader) Replay(raw []byte) []json.RawMessage {
	var e loggedEvent
	if json.Unmarshal(raw, &e) != nil {
		return nil
	}
	var out []json.RawMessage
	switch e.Type {
	case "RUN_STARTED":
		// Resumes reports a run that only brings a decision on an interrupt. Such a run has no new message of the user.
		var blocks []json.RawMessage
		if in := r.started(e.Input); !in.Resumes() {
			_ = json.Unmarshal(in.Prompt(), &blocks) // a prompt that is not a list has no blocks
		}
		for _, b := range blocks {
			out = append(out, r.notification(object("sessionUpdate", "user_message_chunk", "content", b)))
		}
	case "RUN_FINISHED", "RUN_ERROR":
	default:
		if u := r.update(e); len(u) > 0 {
			out = append(out, r.notification(u))
		}
	}
	return out
}

// PermissionRequest converts an interrupt back to the agent's permission request. It returns nil if the interrupt is not from the agent.
func (r *Reader) PermissionRequest(interrupt json.RawMessage) json.RawMessage {
	var q loggedInterrupt
	_ = json.Unmarshal(interrupt, &q) // on an error, there is no request
	return r.request(q)
}

func (r *Reader) request(q loggedInterrupt) json.RawMessage {
	if absent(q.Metadata.ACP) {
		return nil
	}
	return object("jsonrpc", "2.0", "id", q.ID, "method", "session/request_permission", "params", withField(q.Metadata.ACP, "sessionId", encode(r.session)))
}

// started records which prompt the new run executes. If the run resumes an interrupt, the prompt stays the same.
func (r *Reader) started(raw json.RawMessage) Input {
	var in Input
	_ = json.Unmarshal(raw, &in) // a run without input has no prompt
	r.noInput = absent(raw)
	// ForwardedProps.ACP names the client's session/prompt request that the run executes. Keep the earlier prompt for a run
	// without input, and for a run that resumes an interrupt without naming a prompt.
	if !r.noInput && (in.ForwardedProps.ACP != nil || len(in.Resume) == 0) {
		r.prompt = in.ForwardedProps.ACP
	}
	return in
}

// update is like updateOf, but also keeps track of user messages inside a run, whose text must not look like a reply. They come
// from agents that use steps instead of ACP: such an agent can take messages from the thread's inbox into its run.
func (r *Reader) update(e loggedEvent) json.RawMessage {
	switch {
	case !absent(e.RawEvent):
		// The event contains the agent's original update, so it is no user message.
	case e.Type == "TEXT_MESSAGE_START" && e.Role == "user":
		r.userMessageID = e.MessageID
	case e.Type == "TEXT_MESSAGE_CONTENT" && e.MessageID == r.userMessageID && r.userMessageID != "":
		return object("sessionUpdate", "user_message_chunk", "content", object("type", "text", "text", e.Delta))
	case e.Type == "TEXT_MESSAGE_END":
		r.userMessageID = ""
	}
	return updateOf(e)
}

// updateOf returns the agent's update that an event stands for, or nil. An event has the original in rawEvent, unless the update
// can be rebuilt from the event's own fields.
func updateOf(e loggedEvent) json.RawMessage {
	if !absent(e.RawEvent) {
		return e.RawEvent
	}
	switch e.Type {
	case "TEXT_MESSAGE_CONTENT":
		return object("sessionUpdate", "agent_message_chunk", "content", object("type", "text", "text", e.Delta))
	case "REASONING_MESSAGE_CONTENT":
		return object("sessionUpdate", "agent_thought_chunk", "content", object("type", "text", "text", e.Delta))
	case "ACTIVITY_SNAPSHOT":
		return object("sessionUpdate", "plan", "entries", fieldsOf(e.Content)["entries"])
	case "CUSTOM":
		if e.Name == "acp.content" {
			return e.Value
		}
	case "RAW":
		if e.Source == "acp" {
			return e.Event
		}
	case "TOOL_CALL_RESULT":
		if status := statusOf(e); status != "" {
			return object("sessionUpdate", "tool_call_update", "toolCallId", e.ToolCallID, "status", status, "rawOutput", e.Content)
		}
	}
	return nil
}

// statusOf returns the status of a call whose result event has no update: the call was interrupted, or its
// update was too large.
func statusOf(e loggedEvent) string {
	switch {
	case e.Metadata.Interrupted, e.Metadata.Cut != nil && e.Metadata.Failed:
		return "failed"
	case e.Metadata.Cut != nil:
		return "completed"
	}
	return ""
}

// isOwnPrompt reports whether the run executes a prompt of this reader's client.
func (r *Reader) isOwnPrompt() bool {
	return !r.noInput && r.prompt != nil && r.prompt.Connection == r.connection
}

// finished returns the response to the prompt, or a permission request for the client that sent the prompt.
func (r *Reader) finished(e loggedEvent) json.RawMessage {
	switch {
	case e.Outcome.Type == "interrupt" && (r.isOwnPrompt() || r.prompt != nil && r.prompt.Unprompted):
		// The client that has sent the prompt gets the permission request. If the agent works without a prompt, all clients do.
		for _, q := range e.Outcome.Interrupts {
			if m := r.request(q); m != nil {
				return m
			}
		}
		return nil
	case !r.isOwnPrompt():
		return nil
	case absent(e.Result) && e.Outcome.Type == "cancelled":
		// The run has no stored response of the agent, for example because the cluster has ended it. A response is made up.
		e.Result = json.RawMessage(`{"stopReason":"cancelled"}`)
	case absent(e.Result):
		e.Result = json.RawMessage(`{"stopReason":"end_turn"}`)
	}
	return object("jsonrpc", "2.0", "id", r.prompt.ID, "result", e.Result)
}

// failed returns the error response to the prompt. An error from the agent keeps its code.
func (r *Reader) failed(e loggedEvent) json.RawMessage {
	if !r.isOwnPrompt() {
		return nil
	}
	failure := jsonrpc.Error{Code: jsonrpc.CodeInternal}
	_ = json.Unmarshal(e.RawEvent, &failure) // only errors from the agent have it
	return object("jsonrpc", "2.0", "id", r.prompt.ID, "error", Failure(failure.Code, e.Code, e.Message, failure.Data))
}

// Failure returns a JSON-RPC error that also has runlog's code, in the message and in data.code.
func Failure(number int, code, message string, data json.RawMessage) *jsonrpc.Error {
	fields := []any{"code", code}
	if !absent(data) {
		fields = append(fields, "data", data)
	}
	if !strings.Contains(message, code) {
		message += " (" + code + ")"
	}
	return &jsonrpc.Error{Code: number, Message: message, Data: object(fields...)}
}

// UpdateIn returns the agent's update that an event contains, or nil.
func UpdateIn(raw json.RawMessage) json.RawMessage {
	var e loggedEvent
	if json.Unmarshal(raw, &e) != nil || e.Type == "RUN_ERROR" {
		return nil
	}
	return updateOf(e)
}
