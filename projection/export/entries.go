package export

import "slices"

// Chat Completions, Responses and Gemini share two rules: each tool result is an item of its own, and only user messages can have
// attachments. This file applies these rules once for all three. It flattens a group, which is a message with its tool calls and their
// results, into entries. The writer of each format then only adds its syntax.

// maxCalls is the most calls that OpenAI accepts in one message.
const maxCalls = 128

// entry is one message or tool result, before it has the syntax of a format.
type entry struct {
	role, name string
	text       string
	parts      []part     // instead of text: texts, and attachments that the format accepts
	calls      []exchange // the assistant's tool calls. An exchange is a call with its result
	resultOf   *exchange  // the call, if the entry is a result
}

// entries returns the entries for a group: its message, its tool calls and their results. It returns none for a reasoning message.
func (g messageGroup) entries() (out []entry) {
	if g.role == "reasoning" {
		return nil
	}
	e := entry{role: g.role, name: g.name}
	if parts := g.parts(); len(parts) > 0 {
		if g.role == "user" && slices.ContainsFunc(parts, g.accepts) {
			e.parts = g.withNotes(parts)
		} else {
			e.text = joinText(parts)
		}
		// The content of an assistant's message shares its entry with the first tool calls, so e stays for the loop below. All
		// other content is an entry of its own, and e begins anew.
		if g.role != "assistant" || len(g.exchanges) == 0 {
			out, e = append(out, e), entry{}
		}
	}
	for calls := range slices.Chunk(g.exchanges, maxCalls) {
		e.role, e.calls = "assistant", calls
		out, e = append(append(out, e), g.results(calls)...), entry{}
	}
	return out
}

// withNotes replaces attachments with texts: those that the format does not accept, or that a model has rejected (leftOut).
func (g messageGroup) withNotes(parts []part) []part {
	for i, p := range parts {
		if !g.accepts(p) {
			parts[i] = textPart(p.asText())
		} else if p.leftOut {
			parts[i] = textPart(leftOutNote)
		}
	}
	return parts
}

// results returns one entry for the result of each tool call. A result cannot have attachments, so these follow in an extra user message.
func (g messageGroup) results(calls []exchange) (out []entry) {
	var attachments []part
	for n, e := range calls {
		for i, p := range e.result {
			if g.accepts(p) {
				attachments = append(attachments, textPart("From the result of call "+e.id+":"), p)
				e.result[i] = textPart("[in the next user message: " + p.description() + "]")
			}
		}
		out = append(out, entry{role: "tool", resultOf: &calls[n], text: joinText(e.result)})
	}
	if attachments != nil {
		out = append(out, entry{role: "user", parts: attachments})
	}
	return out
}

// convertAll returns each value in the syntax of a format.
func convertAll[From, To any](values []From, write func(From) To) []To {
	out := make([]To, len(values))
	for i, v := range values {
		out[i] = write(v)
	}
	return out
}
