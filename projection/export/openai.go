package export

import (
	"cmp"
	"encoding/json"
	"slices"
)

// Limits of the Chat Completions API.
const (
	openAIMaxID    = 40
	openAIMaxCalls = 128 // in one message
)

type openAIMessage struct {
	Role       string       `json:"role"`
	Name       string       `json:"name,omitempty"`
	ToolCallID string       `json:"tool_call_id,omitempty"`
	Content    any          `json:"content"` // a string, []openAIPart, or nil beside calls
	ToolCalls  []openAICall `json:"tool_calls,omitempty"`
}

type openAICall struct {
	ID       string `json:"id"`
	Type     string `json:"type"`
	Function struct {
		Name      string `json:"name"`
		Arguments string `json:"arguments"`
	} `json:"function"`
}

type openAIPart struct {
	Type  string            `json:"type"`
	Text  string            `json:"text,omitempty"`
	Image map[string]string `json:"image_url,omitempty"`
	Audio map[string]string `json:"input_audio,omitempty"`
	File  map[string]string `json:"file,omitempty"`

	source *part // of an attachment, also if a note replaces it
}

// OpenAI returns messages for the Chat Completions API. That API has no form for reasoning, so it is left out.
//
// messages must be those of an envelope: the arguments of each call are valid JSON, and a message with calls is followed
// by one result for each call, in the same order.
func OpenAI(messages []json.RawMessage) []json.RawMessage {
	return Convert(messages, FormatOpenAI, Options{}).Messages
}

func writeOpenAI(turns []turn) (_ string, out []json.RawMessage) {
	out = []json.RawMessage{}
	for _, t := range turns {
		var messages []openAIMessage
		if t.own != nil {
			out, messages = append(out, chatAnswer(t)), openAIResults(t.exchanges)
		} else {
			messages = openAITurn(t)
		}
		for _, m := range messages {
			out = append(out, encode(m))
		}
	}
	return "", out
}

func openAITurn(t turn) []openAIMessage {
	if t.role == "reasoning" {
		return nil
	}
	var out []openAIMessage
	m := openAIMessage{Role: t.role}
	if t.name != "" {
		m.Name = plainName(t.name)
	}
	if parts := t.parts(); len(parts) > 0 {
		m.Content = joinText(parts)
		if converted := openAIParts(parts); t.role == "user" && slices.ContainsFunc(converted, func(p openAIPart) bool { return p.source != nil }) {
			m.Content = converted
		}
		if t.role != "assistant" || len(t.exchanges) == 0 {
			out, m = append(out, m), openAIMessage{}
		}
	}
	for exchanges := range slices.Chunk(t.exchanges, openAIMaxCalls) {
		out, m = append(out, openAICalls(m, exchanges)...), openAIMessage{}
	}
	return out
}

// openAICalls returns the message with the calls, and their results.
func openAICalls(m openAIMessage, exchanges []exchange) []openAIMessage {
	m.Role = "assistant"
	for _, e := range exchanges {
		c := openAICall{ID: e.id, Type: "function"}
		c.Function.Name, c.Function.Arguments = e.name, string(e.input)
		m.ToolCalls = append(m.ToolCalls, c)
	}
	return append([]openAIMessage{m}, openAIResults(exchanges)...)
}

// openAIResults returns one tool message for each call. That can contain only text. So the attachments of the results follow
// in a user message.
func openAIResults(exchanges []exchange) (out []openAIMessage) {
	var attachments []openAIPart
	for _, e := range exchanges {
		for i, p := range openAIParts(e.result) {
			if p.isAttachment() {
				attachments = append(attachments, openAIPart{Type: "text", Text: "From the result of call " + e.id + ":"}, p)
				e.result[i] = textPart("[in the next user message: " + e.result[i].description() + "]")
			}
		}
		out = append(out, openAIMessage{Role: "tool", ToolCallID: e.id, Content: joinText(e.result)})
	}
	if attachments != nil {
		out = append(out, openAIMessage{Role: "user", Content: attachments})
	}
	return out
}

func (p openAIPart) isAttachment() bool { return p.Type != "text" }

var openAIAudio = map[string]string{"audio/wav": "wav", "audio/x-wav": "wav", "audio/mpeg": "mp3", "audio/mp3": "mp3"}

func openAIParts(parts []part) []openAIPart {
	out := make([]openAIPart, len(parts))
	for i, p := range parts {
		switch {
		case p.isImage() && p.url != "":
			out[i] = openAIPart{Type: "image_url", Image: map[string]string{"url": p.url}}
		case p.isImage():
			out[i] = openAIPart{Type: "image_url", Image: map[string]string{"url": p.dataURL()}}
		case p.data != nil && openAIAudio[p.mime] != "":
			out[i] = openAIPart{Type: "input_audio", Audio: map[string]string{"data": p.base64(), "format": openAIAudio[p.mime]}}
		case p.data != nil && p.isPDF():
			out[i] = openAIPart{Type: "file", File: map[string]string{"filename": cmp.Or(p.filename, "document.pdf"), "file_data": p.dataURL()}}
		case p.provider == "openai" && p.kind == "document":
			out[i] = openAIPart{Type: "file", File: map[string]string{"file_id": p.fileID}}
		default:
			out[i] = openAIPart{Type: "text", Text: p.asText()}
			continue
		}
		if p.leftOut {
			out[i] = openAIPart{Type: "text", Text: leftOutNote}
		}
		out[i].source = &p
	}
	return out
}
