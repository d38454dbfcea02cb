package steptree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// replyOf reads a model's reply from the value of its step. Each provider and framework has its own form. The result is nil for
// any other step, and for a reply with neither text nor calls.
func replyOf(label string, value []byte) *event.ModelReply {
	if label != "model" && !strings.HasPrefix(label, "model:") && !strings.HasSuffix(label, ":model") {
		return nil
	}
	// A host wraps a value in "runlog.shared" if its long texts are in the step's events, and not stored a second time.
	if inner := field(value, "runlog.shared"); inner != nil {
		value = inner
	}
	var r reply
	// A durable call of a model's API names its format, and has the whole response in "body", or a streamed one in "frames".
	switch textAt(value, "format") {
	case "chat":
		r.addChat(find(value, "body.choices.0.message", "frames.*.choices.0.delta", "frames.*.choices.0.message"))
	case "responses":
		r.addResponses(find(value, "body.output.*", "frames.*.response.output.*"))
	case "anthropic":
		r.addAnthropic(value)
	case "gemini":
		r.addGemini(find(value, "body.candidates.0.content.parts.*", "frames.*.candidates.0.content.parts.*"))
	// The adapters of frameworks name no format. Try the form of each; those that do not fit find nothing.
	default:
		r.addResponses(find(value, "output.*")) // the OpenAI Agents SDK
		r.addChat(find(value, "message"))       // LangGraph
		r.addAISDK(find(value, "parts.*"))
		r.addTanStack(find(value, "*"))
	}
	if len(r.text) == 0 && len(r.calls) == 0 {
		return nil
	}
	// shortened and cut both limit the length of a text. Only shortened marks the missing part with "…".
	result := &event.ModelReply{Text: shortened(string(r.text), maxTextBytes)}
	for _, c := range r.calls[:min(len(r.calls), maxCalls)] {
		result.Calls = append(result.Calls, event.ModelCall{Name: cut(c.Name, event.MaxIDBytes), Arguments: shortened(c.Arguments, maxTextBytes)})
	}
	return result
}

// reply collects the parts of a model's reply. Reasoning is left out.
type reply struct {
	text  []byte
	calls []event.ModelCall
}

func (r *reply) addText(text string) { r.text = append(r.text, text...) }

func (r *reply) addCall(name, arguments string) {
	r.calls = append(r.calls, event.ModelCall{Name: name, Arguments: arguments})
}

func (r *reply) addChat(messages [][]byte) {
	for _, m := range messages {
		r.addText(textAt(m, "content", "content.*.text", "refusal"))
		for _, c := range find(m, "tool_calls.*.function", "tool_calls.*.custom") {
			if name, arguments := textAt(c, "name"), textAt(c, "arguments", "input"); name != "" || arguments != "" {
				r.addCall(name, arguments) // Snowflake sends an empty custom beside each function
			}
		}
	}
}

func (r *reply) addResponses(items [][]byte) {
	for _, item := range items {
		switch textAt(item, "type") {
		case "message":
			r.addText(textAt(item, "content.*.text", "content.*.refusal"))
		case "function_call", "custom_tool_call":
			r.addCall(textAt(item, "name"), textAt(item, "arguments", "input"))
		}
	}
}

func (r *reply) addAnthropic(value []byte) {
	add := func(block, frame []byte) {
		switch textAt(block, "type") {
		case "text":
			r.addText(textAt(block, "text") + textAt(frame, "deltas.*.text"))
		case "tool_use":
			r.addCall(textAt(block, "name"), cmp.Or(textAt(frame, "deltas.*.partial_json"), string(field(block, "input"))))
		}
	}
	for _, block := range find(value, "body.content.*") {
		add(block, nil)
	}
	for _, frame := range find(value, "frames.*") {
		add(field(frame, "content_block"), frame)
	}
}

func (r *reply) addGemini(parts [][]byte) {
	for _, part := range parts {
		if c := field(part, "functionCall"); scan.IsObject(c) {
			r.addCall(textAt(c, "name"), string(field(c, "args")))
		} else if string(field(part, "thought")) != "true" {
			r.addText(textAt(part, "text"))
		}
	}
}

func (r *reply) addAISDK(parts [][]byte) {
	for _, part := range parts {
		switch textAt(part, "type") {
		case "text-delta":
			r.addText(textAt(part, "delta"))
		case "tool-call":
			r.addCall(textAt(part, "toolName"), textAt(part, "input"))
		}
	}
}

func (r *reply) addTanStack(chunks [][]byte) {
	first := len(r.calls)
	var ids []string
	for _, chunk := range chunks {
		switch id := textAt(chunk, "toolCallId"); textAt(chunk, "type") {
		case "TEXT_MESSAGE_CONTENT":
			r.addText(textAt(chunk, "delta"))
		case "TOOL_CALL_START":
			if len(ids) < maxCalls && !slices.Contains(ids, id) {
				ids = append(ids, id)
				r.addCall(cmp.Or(textAt(chunk, "toolCallName"), textAt(chunk, "toolName")), "")
			}
		case "TOOL_CALL_ARGS":
			if i := slices.Index(ids, id); i >= 0 && len(r.calls[first+i].Arguments) <= maxTextBytes {
				r.calls[first+i].Arguments += textAt(chunk, "delta")
			}
		}
	}
}

// find returns the values at some paths. In a path, "*" stands for each element of a list, and "0" for the first one.
func find(raw []byte, paths ...string) (found [][]byte) {
	for _, path := range paths {
		switch name, rest, _ := strings.Cut(path, "."); {
		case len(raw) == 0:
		case path == "":
			found = append(found, raw)
		case name != "*" && name != "0":
			found = append(found, find(field(raw, name), rest)...)
		case raw[0] == '[':
			list := scan.Elements(raw)
			for v, ok := list.Next(); ok; v, ok = list.Next() {
				found = append(found, find(v, rest)...)
				if name == "0" {
					break
				}
			}
		}
	}
	return found
}

func field(raw []byte, name string) []byte {
	if !scan.IsObject(raw) {
		return nil
	}
	return scan.Field(raw, name)
}

// textAt joins the strings at some paths. It decodes them together, because a character can be split between two.
func textAt(raw []byte, paths ...string) string {
	var joined []byte
	for _, v := range find(raw, paths...) {
		if scan.IsString(v) {
			joined = append(joined, v[1:len(v)-1]...)
		}
	}
	return string(scan.Text(joined))
}
