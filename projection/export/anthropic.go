package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
)

// anthropicMaxID is the limit for the id of a call on Amazon Bedrock.
const anthropicMaxID = 64

type anthropicMessage struct {
	Role    string
	Content []block
}

// block is a content block of any type.
type block struct {
	Type      string            `json:"type"`
	Text      string            `json:"text,omitempty"`
	Source    map[string]string `json:"source,omitempty"`
	Thinking  *string           `json:"thinking,omitempty"`
	Signature string            `json:"signature,omitempty"`
	Data      string            `json:"data,omitempty"`
	ID        string            `json:"id,omitempty"`
	Name      string            `json:"name,omitempty"`
	Input     json.RawMessage   `json:"input,omitempty"`
	ToolUseID string            `json:"tool_use_id,omitempty"`
	Content   any               `json:"content,omitempty"` // a string or []block
	IsError   bool              `json:"is_error,omitempty"`

	raw json.RawMessage // the whole block, if it is from a restored answer
}

func (b block) isThinking() bool { return strings.HasSuffix(b.Type, "thinking") }

// hasSignature reports whether a block of a restored answer is signed thinking.
func (b block) hasSignature() bool {
	return b.Type == "redacted_thinking" || b.Type == "thinking" && len(body(b.raw, "signature")) > 0
}

// Anthropic returns the members system and messages for the Messages API. The roles of the messages alternate, and the
// first one is the user's. messages must have the same form as for [Convert].
//
// Deprecated: Use [Convert] with [FormatAnthropic].
func Anthropic(messages []json.RawMessage) (system string, out []json.RawMessage) {
	p := Convert(messages, FormatAnthropic, Options{})
	return p.System, p.Messages
}

func writeAnthropic(turns []turn, alternate bool) (system string, out []json.RawMessage) {
	var (
		instructions []string
		d            dialogue
	)
	for _, t := range turns {
		switch parts := t.parts(); {
		case t.own != nil:
			d.add("assistant", anthropicAnswer(t))
		case t.role == "reasoning":
			d.think(&t.message)
		case t.role == "user":
			if alternate && len(parts) > 0 && d.lacksAnswer() {
				d.add("assistant", []block{{Type: "text", Text: silence}})
			}
			d.add("user", blocks(parts))
		case len(parts) == 0:
		case t.role == "assistant":
			d.add("assistant", []block{{Type: "text", Text: joinText(parts)}})
		default:
			instructions = append(instructions, joinText(parts))
		}
		d.addCalls(t)
	}
	return strings.Join(instructions, "\n\n"), d.encode()
}

// dialogue collects the messages.
type dialogue struct {
	messages []anthropicMessage
	thoughts []block // they wait for the assistant's next block, because a message cannot end with thinking
	isSigned bool    // whether a message has signed thinking
}

// lacksAnswer reports whether a note must follow the last results. Anthropic needs none, but servers with a chat template do. A
// conversation with signed thinking gets none, because the signatures of later answers can cover it without the note.
func (d *dialogue) lacksAnswer() bool {
	return !d.isSigned && len(d.thoughts) == 0 && len(d.messages) > 0 && d.messages[len(d.messages)-1].Content[0].Type == "tool_result"
}

// think adds reasoning that Anthropic has signed. Other reasoning would be rejected.
func (d *dialogue) think(m *message) {
	sdk := member(m.metadata, "ai-sdk", "providerMetadata", "anthropic")
	signature := cmp.Or(text(sdk, "signature"), m.encrypted)
	switch data := text(sdk, "redactedData"); {
	case data != "":
		d.thoughts = append(d.thoughts, block{Type: "redacted_thinking", Data: data})
	case signature != "" && !strings.HasPrefix(signature, openAIEncrypted):
		d.thoughts = append(d.thoughts, block{Type: "thinking", Thinking: new(text(m.content)), Signature: signature})
	}
}

// add adds blocks to the last message, or to a new one if the role changes.
func (d *dialogue) add(role string, content []block) {
	if len(content) == 0 {
		return
	}
	if len(d.messages) == 0 && role != "user" {
		d.messages = []anthropicMessage{{"user", []block{{Type: "text", Text: opening}}}}
	}
	if n := len(d.messages); n == 0 || d.messages[n-1].Role != role {
		d.messages = append(d.messages, anthropicMessage{Role: role})
	}
	last := &d.messages[len(d.messages)-1]
	if role == "assistant" {
		at := len(last.Content)
		if at > 0 && !last.Content[0].isThinking() {
			at = 0 // a message with thinking must begin with it
		}
		last.Content = slices.Insert(last.Content, at, d.thoughts...)
		d.isSigned = d.isSigned || len(d.thoughts) > 0 || slices.ContainsFunc(content, block.hasSignature)
	}
	last.Content, d.thoughts = append(last.Content, content...), nil
}

func (d *dialogue) addCalls(t turn) {
	var uses, results []block
	for _, e := range t.exchanges {
		uses = append(uses, block{Type: "tool_use", ID: e.id, Name: e.name, Input: e.input})
		result := block{Type: "tool_result", ToolUseID: e.id, Content: joinText(e.result), IsError: e.failed}
		if content := blocks(e.result); !e.failed && slices.ContainsFunc(content, func(b block) bool { return b.Type != "text" }) {
			result.Content = content // an error can contain only text
		}
		results = append(results, result)
	}
	if t.own == nil {
		d.add("assistant", uses)
	}
	d.add("user", results)
}

func (d *dialogue) encode() []json.RawMessage {
	out := make([]json.RawMessage, len(d.messages))
	for i, m := range d.messages {
		for m.Content[len(m.Content)-1].isThinking() { // a restored answer can end like this, but a message cannot
			m.Content = m.Content[:len(m.Content)-1]
		}
		if i == len(out)-1 && m.Role == "assistant" { // the model would continue this text, which must not end with a space
			last := &m.Content[len(m.Content)-1]
			last.Text = strings.TrimRightFunc(last.Text, unicode.IsSpace)
		}
		content := make([]json.RawMessage, len(m.Content))
		for n, b := range m.Content {
			if content[n] = b.raw; b.raw == nil {
				content[n] = encode(b)
			}
		}
		out[i] = with(texts("role", m.Role), "content", array(content...))
	}
	return out
}

func blocks(parts []part) []block {
	out := make([]block, len(parts))
	for i, p := range parts {
		switch readable := p.isImage() || p.isPDF(); {
		case readable && strings.HasPrefix(p.url, "https://"): // Anthropic rejects the request for another address
			out[i] = block{Type: p.kind, Source: map[string]string{"type": "url", "url": p.url}}
		case readable && p.data != nil:
			out[i] = block{Type: p.kind, Source: map[string]string{"type": "base64", "media_type": p.mime, "data": p.base64()}}
		case p.provider == "anthropic" && (p.kind == "image" || p.kind == "document"):
			out[i] = block{Type: p.kind, Source: map[string]string{"type": "file", "file_id": p.fileID}}
		default:
			out[i] = block{Type: "text", Text: p.asText()}
		}
		if p.leftOut && out[i].Source != nil {
			out[i] = block{Type: "text", Text: leftOutNote}
		}
	}
	return out
}
