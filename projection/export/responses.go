package export

import "encoding/json"

// This file converts a conversation to a prompt for OpenAI's Responses API, which takes a list of items: messages, tool calls and their
// outputs. The conversation is a list of groups, each a message with its tool calls and their results. A group with an original is a reply
// that is sent as the model has written it: see [Reply]. Other groups are first flattened into [entry] values.

// writeResponses returns the input for the Responses API. System messages stay among the items, so the first result, the system
// prompt, is empty. With alternate, placeholders make the user begin and the roles alternate.
func writeResponses(groups []messageGroup, alternate bool) (_ string, out []json.RawMessage) {
	out = []json.RawMessage{}
	for _, g := range groups {
		if g.original != nil {
			out = append(out, responsesReply(g)...)
			continue
		}
		for _, e := range g.entries() {
			out = append(out, responsesItems(e)...)
		}
	}
	if alternate {
		out = withMissingTurns(out, responsesText)
	}
	return "", out
}

func responsesItems(e entry) (items []json.RawMessage) {
	switch {
	case e.resultOf != nil:
		items = append(items, stringObject("type", "function_call_output", "call_id", e.resultOf.id, "output", e.text))
	case e.parts != nil:
		items = append(items, withField(stringObject("role", e.role), "content", array(convertAll(e.parts, responsesPart)...)))
	case e.text != "":
		items = append(items, responsesText(e.role, e.text))
	}
	for _, c := range e.calls {
		items = append(items, stringObject("type", "function_call", "call_id", c.id, "name", c.name, "arguments", string(c.input)))
	}
	return items
}

func responsesText(role, text string) json.RawMessage {
	if role == "assistant" { // llama.cpp needs the type
		return stringObject("type", "message", "role", role, "content", text)
	}
	return stringObject("role", role, "content", text)
}

// responsesAccepts reports whether Responses gets an attachment as a part of its own. It takes all that Chat Completions takes
// ([chatAccepts]), and further images and documents.
func responsesAccepts(p part) bool {
	if chatAccepts(p) || p.kind == "image" && p.provider == "openai" {
		return true
	}
	if p.kind != "document" {
		return false
	}
	isKnown := documentExtension(p.mime) != ""
	return p.data != nil && isKnown || p.url != "" && (isKnown || p.mime == "" || isTextType(p.mime))
}

func responsesPart(p part) json.RawMessage {
	switch {
	case p.isChatAudio():
		return stringObject("type", "input_text", "text", "[audio, which this API does not take]")
	case p.isImage():
		return stringObject("type", "input_image", "image_url", p.asURL(), "detail", "auto")
	case p.kind == "image":
		return stringObject("type", "input_image", "file_id", p.fileID, "detail", "auto")
	case p.kind == "document":
		return withText(encode(openAIFile(p)), "type", "input_file")
	}
	return stringObject("type", "input_text", "text", p.text)
}
