package translation

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// This file builds and reads the input of a run. The input carries either an ACP prompt or a decision on an interrupt.
// ACP is the Agent Client Protocol, which the host speaks with its agent. [object] builds JSON from pairs of a name and a value.

// Input has the parts of a run's input (AG-UI's RunAgentInput) that the host reads.
type Input struct {
	Messages []struct {
		Role    string          `json:"role"`
		Content json.RawMessage `json:"content"`
	} `json:"messages"`
	Resume []struct {
		InterruptID string          `json:"interruptId"`
		Status      string          `json:"status"`
		Payload     json.RawMessage `json:"payload"`
	} `json:"resume"`
	ForwardedProps struct {
		ACP *Request `json:"acp"`
	} `json:"forwardedProps"`
}

// Request is the session/prompt that a run executes. Connection is the id of the ACP client's connection, and ID is the JSON-RPC
// id of the request.
type Request struct {
	Connection string          `json:"connection"`
	ID         json.RawMessage `json:"id"`
	Prompt     json.RawMessage `json:"prompt,omitempty"` // its content blocks
	// Signature shows that a host has created the run.
	Signature string `json:"signature,omitempty"`
	// Unprompted means that the agent began the turn by itself. All clients of the session then get its permission requests.
	Unprompted bool `json:"unprompted,omitempty"`
}

// InputOf returns the input in a RUN_STARTED event.
func InputOf(started json.RawMessage) (Input, error) {
	var e struct {
		Input Input `json:"input"`
	}
	err := json.Unmarshal(started, &e)
	return e.Input, err
}

// PromptInput returns the input of the run that executes a prompt. A prompt of more than maxPrompt bytes is shortened.
func PromptInput(thread event.ThreadID, run event.RunID, r Request) json.RawMessage {
	r.Prompt = promptForLog(r.Prompt, maxPrompt)
	message := object("id", string(run)+"-user", "role", "user", "content", promptText(r.Prompt))
	return object("threadId", string(thread), "runId", string(run), "messages", []json.RawMessage{message}, "forwardedProps", object("acp", r))
}

// UnpromptedInput returns the input of a run that records what the agent does without a prompt.
func UnpromptedInput(thread event.ThreadID, run event.RunID, signature string) json.RawMessage {
	r := Request{Signature: signature, Unprompted: true}
	return object("threadId", string(thread), "runId", string(run), "messages", []string{}, "forwardedProps", object("acp", r))
}

// ResumeInput returns the input of the run that resumes an interrupt. request is the prompt of the turn. It is nil if no
// client of the host sent one.
func ResumeInput(thread event.ThreadID, run event.RunID, interrupt, status string, payload json.RawMessage, request *Request) json.RawMessage {
	decision := []any{"interruptId", interrupt, "status", status}
	if len(payload) > 0 {
		decision = append(decision, "payload", payload)
	}
	fields := []any{"threadId", string(thread), "runId", string(run), "messages", []string{}, "resume", []json.RawMessage{object(decision...)}}
	if request != nil {
		fields = append(fields, "forwardedProps", object("acp", Request{Connection: request.Connection, ID: request.ID, Signature: request.Signature, Unprompted: request.Unprompted}))
	}
	return object(fields...)
}

// Resumes reports whether the run only carries a decision on an interrupt, and no new prompt of an ACP client. Messages in the input
// of such a run are the earlier conversation.
func (in Input) Resumes() bool {
	r := in.ForwardedProps.ACP
	return len(in.Resume) > 0 && (r == nil || absent(r.Prompt))
}

// DecisionOn returns the decision on an interrupt. An AG-UI client resumes all open interrupts at once.
func (in Input) DecisionOn(interrupt string) (status string, payload json.RawMessage, ok bool) {
	for _, r := range in.Resume {
		if r.InterruptID == interrupt {
			return r.Status, r.Payload, true
		}
	}
	return "", nil, false
}

// promptText returns the text of a prompt for the transcript.
func promptText(prompt json.RawMessage) string {
	var blocks []struct{ Type, Text, Name, URI string }
	_ = json.Unmarshal(prompt, &blocks) // a prompt that is not a list of blocks is left to the agent
	var parts []string
	for _, b := range blocks {
		switch {
		case b.Text != "":
			parts = append(parts, b.Text)
		case b.Type == "resource_link":
			parts = append(parts, "["+b.Name+"]("+b.URI+")")
		case b.Type != "text":
			parts = append(parts, "["+b.Type+"]")
		}
	}
	return strings.Join(parts, "\n")
}

// LastText returns the last text of a prompt.
func LastText(prompt json.RawMessage) string {
	var blocks []struct{ Text string }
	_ = json.Unmarshal(prompt, &blocks) // on an error, there is no text
	for _, b := range slices.Backward(blocks) {
		if b.Text != "" {
			return b.Text
		}
	}
	return ""
}

// UserText returns the user's text that an update repeats. It is empty if the update is about something else.
func UserText(raw json.RawMessage) string {
	var u struct {
		Kind    string `json:"sessionUpdate"`
		Content struct{ Text string }
	}
	if json.Unmarshal(raw, &u) != nil || u.Kind != "user_message_chunk" {
		return ""
	}
	return u.Content.Text
}

// Prompt returns the content blocks for the agent. They come from the prompt of an ACP client, or from the
// messages that an AG-UI client has sent after the agent's last reply.
func (in Input) Prompt() json.RawMessage {
	if r := in.ForwardedProps.ACP; r != nil && !absent(r.Prompt) {
		return r.Prompt
	}
	first := len(in.Messages)
	for first > 0 && in.Messages[first-1].Role == "user" {
		first--
	}
	blocks := []json.RawMessage{}
	for _, m := range in.Messages[first:] {
		blocks = append(blocks, contentBlocks(m.Content)...)
	}
	return encode(blocks)
}

// contentBlocks turns the content of an AG-UI message, a string or a list of parts, into ACP's blocks.
func contentBlocks(content json.RawMessage) []json.RawMessage {
	if isString(content) {
		return []json.RawMessage{object("type", "text", "text", content)}
	}
	var parts []struct {
		Type     string
		Text     json.RawMessage
		MimeType string
		Data     string // of parts with the type binary
		URL      string
		Source   struct{ Type, Value, MimeType string }
	}
	_ = json.Unmarshal(content, &parts) // other content has no parts
	var blocks []json.RawMessage
	for _, p := range parts {
		// A part of the type binary has its data or URL in other fields. Convert it to the form with a source, and take its type from
		// the MIME type: image/png becomes image.
		if p.Type == "binary" {
			p.Type, _, _ = strings.Cut(p.MimeType, "/")
			p.Source.Type, p.Source.Value, p.Source.MimeType = "data", p.Data, p.MimeType
			if p.Data == "" {
				p.Source.Type, p.Source.Value = "url", p.URL
			}
		}
		switch {
		case p.Type == "text":
			blocks = append(blocks, object("type", "text", "text", p.Text))
		case p.Source.Type == "url":
			blocks = append(blocks, object("type", "resource_link", "name", p.Type, "uri", p.Source.Value))
		case p.Source.Type == "data" && (p.Type == "image" || p.Type == "audio"):
			blocks = append(blocks, object("type", p.Type, "mimeType", p.Source.MimeType, "data", p.Source.Value))
		default:
			blocks = append(blocks, object("type", "text", "text", "["+p.Type+" that cannot be passed on]"))
		}
	}
	return blocks
}

// TextBlock returns a content block with a text.
func TextBlock(s string) json.RawMessage { return object("type", "text", "text", s) }

// Blocks adds content blocks before a prompt.
func Blocks(prompt json.RawMessage, before ...json.RawMessage) json.RawMessage {
	var blocks []json.RawMessage
	_ = json.Unmarshal(prompt, &blocks) // a prompt that is not a list of blocks is left to the agent
	return encode(append(before, blocks...))
}
