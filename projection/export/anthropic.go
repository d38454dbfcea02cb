package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
)

// This file converts a conversation to a prompt for Anthropic's Messages API. Its rules are strict: the roles alternate, tool results are
// in a user message, and a thinking block needs its signature.
//
// The input is a list of groups, each a message with its tool calls and their results. A "restored" reply is sent as the model has written
// it, and not rebuilt from the transcript: see [Reply].

// anthropicMaxID is the longest id of a tool call that Amazon Bedrock accepts. The table of formats in prompt.go uses it.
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

	raw json.RawMessage // the whole block, if it is from a restored reply
}

func (b block) isThinking() bool { return strings.HasSuffix(b.Type, "thinking") }

// hasSignature reports whether a block of a restored reply is signed thinking.
func (b block) hasSignature() bool {
	return b.Type == "redacted_thinking" || b.Type == "thinking" && len(stringBody(b.raw, "signature")) > 0
}

// writeAnthropic returns the system prompt and the messages. With alternate, it inserts a placeholder for a missing reply: see
// [anthropicConversation.lacksReply].
func writeAnthropic(groups []messageGroup, alternate bool) (system string, out []json.RawMessage) {
	var (
		instructions []string
		c            anthropicConversation
	)
	for _, g := range groups {
		switch parts := g.parts(); {
		case g.original != nil:
			c.add("assistant", anthropicReply(g))
		case g.role == "reasoning":
			c.addThinking(&g.message)
		case g.role == "user":
			if alternate && len(parts) > 0 && c.lacksReply() {
				c.add("assistant", []block{{Type: "text", Text: noReplyNote}})
			}
			c.add("user", blocks(parts))
		case len(parts) == 0: // nothing to write
		case g.role == "assistant":
			c.add("assistant", []block{{Type: "text", Text: joinText(parts)}})
		default: // a system or developer message
			instructions = append(instructions, joinText(parts))
		}
		c.addCalls(g)
	}
	return strings.Join(instructions, "\n\n"), c.encode()
}

// anthropicConversation collects the messages of a prompt.
type anthropicConversation struct {
	messages []anthropicMessage
	thinking []block // these blocks wait for the assistant's next one, because a message cannot end with thinking
	isSigned bool    // whether a message has signed thinking
}

// lacksReply reports whether a placeholder reply must go between the last tool results and the next user message. Anthropic needs none,
// but other servers with this API and a chat template do. A conversation with signed thinking gets none, because the signatures of later
// replies can cover the conversation without the placeholder.
func (c *anthropicConversation) lacksReply() bool {
	return !c.isSigned && len(c.thinking) == 0 && len(c.messages) > 0 && c.messages[len(c.messages)-1].Content[0].Type == "tool_result"
}

// addThinking adds reasoning that Anthropic has signed. Other reasoning would be rejected.
func (c *anthropicConversation) addThinking(m *message) {
	sdk := field(m.metadata, "ai-sdk", "providerMetadata", "anthropic")
	signature := cmp.Or(text(sdk, "signature"), m.encrypted)
	switch data := text(sdk, "redactedData"); {
	case data != "":
		c.thinking = append(c.thinking, block{Type: "redacted_thinking", Data: data})
	case signature != "" && !strings.HasPrefix(signature, openAIEncrypted):
		c.thinking = append(c.thinking, block{Type: "thinking", Thinking: new(text(m.content)), Signature: signature})
	}
}

// add adds blocks to the last message, or to a new one if the role changes.
func (c *anthropicConversation) add(role string, content []block) {
	if len(content) == 0 {
		return
	}
	// The first message must be the user's. If it is not, a note says that the earlier conversation is not available.
	if len(c.messages) == 0 && role != "user" {
		c.messages = []anthropicMessage{{"user", []block{{Type: "text", Text: openingNote}}}}
	}
	if n := len(c.messages); n == 0 || c.messages[n-1].Role != role {
		c.messages = append(c.messages, anthropicMessage{Role: role})
	}
	last := &c.messages[len(c.messages)-1]
	if role == "assistant" {
		at := len(last.Content)
		if at > 0 && !last.Content[0].isThinking() {
			at = 0 // a message with thinking must begin with it
		}
		last.Content = slices.Insert(last.Content, at, c.thinking...)
		c.isSigned = c.isSigned || len(c.thinking) > 0 || slices.ContainsFunc(content, block.hasSignature)
	}
	last.Content, c.thinking = append(last.Content, content...), nil
}

// addCalls adds the calls of a group and their results. A restored reply has its calls already.
func (c *anthropicConversation) addCalls(g messageGroup) {
	var uses, results []block
	for _, e := range g.exchanges {
		uses = append(uses, block{Type: "tool_use", ID: e.id, Name: e.name, Input: e.input})
		result := block{Type: "tool_result", ToolUseID: e.id, Content: joinText(e.result), IsError: e.failed}
		if content := blocks(e.result); !e.failed && slices.ContainsFunc(content, func(b block) bool { return b.Type != "text" }) {
			result.Content = content // an error can contain only text
		}
		results = append(results, result)
	}
	if g.original == nil {
		c.add("assistant", uses)
	}
	c.add("user", results)
}

// encode returns the messages as JSON, after it has corrected the endings that Anthropic rejects.
func (c *anthropicConversation) encode() []json.RawMessage {
	out := make([]json.RawMessage, len(c.messages))
	for i, m := range c.messages {
		for m.Content[len(m.Content)-1].isThinking() { // a restored reply can end like this, but a message cannot
			m.Content = m.Content[:len(m.Content)-1]
		}
		if i == len(out)-1 && m.Role == "assistant" { // the model would continue this text, which must not end with a space
			last := &m.Content[len(m.Content)-1]
			last.Text = strings.TrimRightFunc(last.Text, unicode.IsSpace)
		}
		content := make([]json.RawMessage, len(m.Content))
		for n, b := range m.Content {
			content[n] = b.raw
			if b.raw == nil {
				content[n] = encode(b)
			}
		}
		out[i] = withField(stringObject("role", m.Role), "content", array(content...))
	}
	return out
}

// blocks converts content parts to blocks. An attachment that Anthropic cannot read becomes a text.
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
		// A model has rejected this attachment before, so a note replaces it.
		if p.leftOut && out[i].Source != nil {
			out[i] = block{Type: "text", Text: leftOutNote}
		}
	}
	return out
}
