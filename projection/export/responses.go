package export

import "encoding/json"

// writeResponses returns the input for the Responses API. It follows from the messages for Chat Completions.
func writeResponses(turns []turn) (_ string, out []json.RawMessage) {
	out = []json.RawMessage{}
	for _, t := range turns {
		if t.own != nil {
			out = append(out, responsesAnswer(t)...)
			continue
		}
		for _, m := range openAITurn(t) {
			out = append(out, responsesItems(m)...)
		}
	}
	return "", out
}

func responsesItems(m openAIMessage) (items []json.RawMessage) {
	switch content := m.Content.(type) {
	case []openAIPart:
		parts := make([]json.RawMessage, len(content))
		for i, p := range content {
			parts[i] = responsesPart(p)
		}
		items = append(items, with(texts("role", m.Role), "content", array(parts...)))
	case string:
		switch m.Role {
		case "tool":
			items = append(items, texts("type", "function_call_output", "call_id", m.ToolCallID, "output", content))
		case "assistant": // llama.cpp needs the type
			items = append(items, texts("type", "message", "role", m.Role, "content", content))
		default:
			items = append(items, texts("role", m.Role, "content", content))
		}
	}
	for _, c := range m.ToolCalls {
		items = append(items, texts("type", "function_call", "call_id", c.ID, "name", c.Function.Name, "arguments", c.Function.Arguments))
	}
	return items
}

func responsesPart(p openAIPart) json.RawMessage {
	switch {
	case p.Image != nil:
		return texts("type", "input_image", "image_url", p.Image["url"], "detail", "auto")
	case p.File != nil:
		return withText(encode(p.File), "type", "input_file")
	case p.Audio != nil:
		p.Text = "[audio, which this API does not take]"
	}
	return texts("type", "input_text", "text", p.Text)
}
