package export

import (
	"bytes"
	"encoding/json"
	"regexp"

	"github.com/runlog/runlog/event/scan"
)

// A transcript lacks parts of a model's reply, such as thought signatures. So a later prompt for the same model gets the original reply
// from its step record instead. This is called restoring the reply: see [Reply]. This file does it for Gemini, where the "pieces" of a
// reply are its parts. A record has the response's "body", or the "frames" of a streamed response.

// geminiFields are the fields that a part may have in a prompt, each with its own fields. Google's SDK for Python accepts
// others in a reply, but not in a prompt.
var geminiFields = map[string][]string{
	"text": nil, "thought": nil, "thoughtSignature": nil,
	"functionCall":        {"id", "name", "args"},
	"inlineData":          {"mimeType", "data"},
	"fileData":            {"mimeType", "fileUri"},
	"executableCode":      {"id", "language", "code"},
	"codeExecutionResult": {"id", "outcome", "output"},
	"toolCall":            {"id", "toolType", "args"},
	"toolResponse":        {"id", "toolType", "response"},
}

// geminiPieces returns the parts of a stored reply, with only what a prompt may have.
func geminiPieces(value []byte) (parts []json.RawMessage) {
	for _, response := range append(objects(value, "frames"), field(value, "body")) {
		for _, p := range objects(firstObject(response, "candidates"), "content", "parts") {
			if p = edited(p, geminiField); hasContent(p) {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

// geminiField returns the value that a part's field has in a prompt, or nil if it is left out.
func geminiField(name string, value []byte) []byte {
	switch inner, known := geminiFields[name]; {
	case !known || scan.IsNull(value):
		return nil
	case inner != nil:
		return onlyFields(value, inner...)
	}
	return value
}

// hasContent reports whether a part is worth sending. An empty text is worth sending only if it has a signature.
func hasContent(p json.RawMessage) bool {
	if call := field(p, "functionCall"); call != nil {
		return text(call, "name") != ""
	}
	rest := string(withoutFields(p, "thought", "thoughtSignature"))
	return rest != `{}` && (rest != `{"text":""}` || len(stringBody(p, "thoughtSignature")) > 0)
}

// geminiVisible returns the text or the tool call of a part, which is what the transcript shows of it: see [formatSpec.visible].
func geminiVisible(p json.RawMessage) (content []byte, calls []json.RawMessage) {
	if call := field(p, "functionCall"); call != nil {
		calls = append(calls, call)
	}
	if string(field(p, "thought")) != "true" {
		content = stringBody(p, "text")
	}
	return content, calls
}

// completeGemini drops the activity messages of restored replies. They stand for generated pictures, which the parts already have.
func completeGemini(groups []messageGroup) {
	for _, reply := range originals(groups) {
		reply.activities = nil
	}
}

// addReply adds a restored reply, and then the results of its tool calls. g.original has the parts as Gemini has sent them.
// g.exchanges has the same calls in the same order, as the transcript has them, each with its result.
func (c *geminiContents) addReply(g messageGroup) {
	remaining := g.exchanges
	for _, p := range g.original.pieces {
		if call := field(p, "functionCall"); call != nil {
			// The call gets the arguments of its exchange, which are always an object that a provider accepts. But a call that
			// Gemini has sent without args does not get an empty object.
			if args := remaining[0].input; string(args) != "{}" || field(call, "args") != nil {
				p = withField(p, "functionCall", withField(call, "args", args))
			}
			remaining = remaining[1:]
		}
		c.add("assistant", p)
	}
	// The entries are one result for each call, and then possibly a user message with the attachments of these results.
	for i, e := range g.results(g.exchanges) {
		if e.resultOf != nil {
			c.add(e.role, functionResponse(onlyFields(g.original.calls[i], "id", "name"), toolValue(e.text)))
		} else {
			c.add(e.role, geminiParts(e)...)
		}
	}
}

// longInteger finds a number with 16 or more digits in compact JSON. JavaScript can round such a number.
var longInteger = regexp.MustCompile(`[:,\[]-?\d{16}`)

// toolValue returns a tool's result as a JSON value. The log has every result as a string, with compact JSON inside unless the tool has
// returned a text. So a compact object, array or null is unwrapped, unless it has a [longInteger]. All else stays a string.
func toolValue(result string) json.RawMessage {
	var compact bytes.Buffer
	value := []byte(result)
	isValue := scan.IsObject(value) || scan.IsArray(value) || scan.IsNull(value)
	if isValue && json.Compact(&compact, value) == nil && compact.Len() == len(value) && !longInteger.Match(value) {
		return value
	}
	return encode(result)
}
