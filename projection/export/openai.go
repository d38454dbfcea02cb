package export

import (
	"cmp"
	"encoding/json"
)

// This file converts a conversation to a prompt for OpenAI's Chat Completions API, which many other providers serve too. Names that begin
// with "chat" refer to that API. The input is a list of groups, each a message with its tool calls and their results. A group with an
// original is a reply that is sent as the model has written it: see [Reply]. Other groups are first flattened into [entry] values.

// openAIMaxID is the limit for the id of a call.
const openAIMaxID = 40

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
}

// writeOpenAI returns the messages. The first result is for formats with a separate system prompt. Here it is empty, because
// system messages are among the others. alternate adds and joins messages so that user and assistant take turns.
func writeOpenAI(groups []messageGroup, alternate bool) (_ string, out []json.RawMessage) {
	out = []json.RawMessage{}
	for _, g := range groups {
		var entries []entry
		if g.original != nil {
			// The assistant's message is the original one. Only the results of its calls must be converted.
			out, entries = append(out, chatReply(g)), g.results(g.exchanges)
		} else {
			entries = g.entries()
		}
		for _, e := range entries {
			out = append(out, chatMessage(e))
		}
	}
	if alternate {
		out = withMissingTurns(withJoinedReplies(out), chatText)
	}
	return "", out
}

func chatText(role, text string) json.RawMessage { return stringObject("role", role, "content", text) }

func chatMessage(e entry) json.RawMessage {
	m := openAIMessage{Role: e.role}
	if e.name != "" {
		m.Name = plainName(e.name)
	}
	switch {
	case e.resultOf != nil:
		m.ToolCallID, m.Content = e.resultOf.id, e.text
	case e.parts != nil:
		m.Content = convertAll(e.parts, chatPart)
	case e.text != "":
		m.Content = e.text
	}
	for _, call := range e.calls {
		c := openAICall{ID: call.id, Type: "function"}
		c.Function.Name, c.Function.Arguments = call.name, string(call.input)
		m.ToolCalls = append(m.ToolCalls, c)
	}
	return encode(m)
}

// openAIAudio maps the types of audio that Chat Completions accepts to its names for them.
var openAIAudio = map[string]string{"audio/wav": "wav", "audio/x-wav": "wav", "audio/mpeg": "mp3", "audio/mp3": "mp3"}

func (p part) isChatAudio() bool { return p.data != nil && openAIAudio[p.mime] != "" }

// chatAccepts reports whether Chat Completions gets an attachment as a part of its own. That holds for images, some audio, PDFs
// whose bytes are there, and documents that were uploaded to OpenAI.
func chatAccepts(p part) bool {
	return p.isImage() || p.isChatAudio() || p.data != nil && p.isPDF() || p.provider == "openai" && p.kind == "document"
}

func chatPart(p part) openAIPart {
	switch {
	case p.isImage():
		return openAIPart{Type: "image_url", Image: map[string]string{"url": p.asURL()}}
	case p.isChatAudio():
		return openAIPart{Type: "input_audio", Audio: map[string]string{"data": p.base64(), "format": openAIAudio[p.mime]}}
	case p.kind == "text":
		return openAIPart{Type: "text", Text: p.text}
	}
	return openAIPart{Type: "file", File: openAIFile(p)}
}

// openAIFile returns the fields that have or name a document.
func openAIFile(p part) map[string]string {
	switch {
	case p.data != nil:
		return map[string]string{"filename": cmp.Or(p.filename, "document"+documentExtension(p.mime)), "file_data": p.asURL()}
	case p.url != "":
		return map[string]string{"file_url": p.url}
	}
	return map[string]string{"file_id": p.fileID}
}
