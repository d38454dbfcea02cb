package export

import (
	"bytes"
	"encoding/json"
	"regexp"

	"github.com/runlog/runlog/event/scan"
)

// geminiMembers are those that a part may have in a prompt, each with its own members. Google's SDK for Python accepts
// others in an answer, but not in a prompt.
var geminiMembers = map[string][]string{
	"text": nil, "thought": nil, "thoughtSignature": nil,
	"functionCall":        {"id", "name", "args"},
	"inlineData":          {"mimeType", "data"},
	"fileData":            {"mimeType", "fileUri"},
	"executableCode":      {"id", "language", "code"},
	"codeExecutionResult": {"id", "outcome", "output"},
	"toolCall":            {"id", "toolType", "args"},
	"toolResponse":        {"id", "toolType", "response"},
}

func geminiPieces(value []byte) (parts []json.RawMessage) {
	for _, response := range append(objects(value, "frames"), member(value, "body")) {
		for _, p := range objects(first(response, "candidates"), "content", "parts") {
			if p = edited(p, geminiMember); hasContent(p) {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

func geminiMember(name string, value []byte) []byte {
	switch inner, known := geminiMembers[name]; {
	case !known || scan.IsNull(value):
		return nil
	case inner != nil:
		return only(value, inner...)
	}
	return value
}

func hasContent(p json.RawMessage) bool {
	if call := member(p, "functionCall"); call != nil {
		return text(call, "name") != ""
	}
	rest := string(without(p, "thought", "thoughtSignature"))
	return rest != `{}` && (rest != `{"text":""}` || len(body(p, "thoughtSignature")) > 0)
}

func geminiShown(p json.RawMessage) (said []byte, calls []json.RawMessage) {
	if call := member(p, "functionCall"); call != nil {
		calls = append(calls, call)
	}
	if string(member(p, "thought")) != "true" {
		said = body(p, "text")
	}
	return said, calls
}

// completeGemini drops the activities, because the parts have the pictures.
func completeGemini(turns []turn) {
	for _, own := range originals(turns) {
		own.activities = nil
	}
}

// addAnswer adds a restored turn, with the results of its calls.
func (c *geminiContents) addAnswer(t turn) {
	left := t.exchanges
	for _, p := range t.own.pieces {
		if call := member(p, "functionCall"); call != nil {
			if args := left[0].input; string(args) != "{}" || member(call, "args") != nil {
				p = with(p, "functionCall", with(call, "args", args))
			}
			left = left[1:]
		}
		c.add("assistant", p)
	}
	for i, e := range t.results(t.exchanges) {
		if e.answers != nil {
			c.add(e.role, functionResponse(only(t.own.calls[i], "id", "name"), toolValue(e.text)))
		} else {
			c.add(e.role, geminiParts(e)...)
		}
	}
}

// longInteger finds a number that JavaScript can round.
var longInteger = regexp.MustCompile(`[:,\[]-?\d{16}`)

// toolValue returns the value that a tool has returned. The log has it as compact JSON, unless it was a text.
func toolValue(result string) json.RawMessage {
	var compact bytes.Buffer
	value := []byte(result)
	isValue := scan.IsObject(value) || scan.IsArray(value) || scan.IsNull(value)
	if isValue && json.Compact(&compact, value) == nil && compact.Len() == len(value) && !longInteger.Match(value) {
		return value
	}
	return encode(result)
}
