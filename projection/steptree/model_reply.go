package steptree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// answerOf reads the value of a model step in the forms that the packages store. It is nil for any other step, and for an
// answer with neither text nor calls.
func answerOf(label string, value []byte) *event.ModelAnswer {
	if label != "model" && !strings.HasPrefix(label, "model:") && !strings.HasSuffix(label, ":model") {
		return nil
	}
	if inner := member(value, "runlog.shared"); inner != nil { // its long texts are in the step's events
		value = inner
	}
	var a answer
	switch textAt(value, "format") {
	case "chat":
		a.chat(find(value, "body.choices.0.message", "frames.*.choices.0.delta", "frames.*.choices.0.message"))
	case "responses":
		a.responses(find(value, "body.output.*", "frames.*.response.output.*"))
	case "anthropic":
		a.anthropic(value)
	case "gemini":
		a.gemini(find(value, "body.candidates.0.content.parts.*", "frames.*.candidates.0.content.parts.*"))
	default:
		a.responses(find(value, "output.*")) // the OpenAI Agents SDK
		a.chat(find(value, "message"))       // LangGraph
		a.aiSDK(find(value, "parts.*"))
		a.tanStack(find(value, "*"))
	}
	if len(a.text) == 0 && len(a.calls) == 0 {
		return nil
	}
	shown := &event.ModelAnswer{Text: shortened(string(a.text), maxTextBytes)}
	for _, c := range a.calls[:min(len(a.calls), maxCalls)] {
		shown.Calls = append(shown.Calls, event.ModelCall{Name: cut(c.Name, event.MaxIDBytes), Arguments: shortened(c.Arguments, maxTextBytes)})
	}
	return shown
}

// answer collects the parts of a model's answer. Reasoning is left out.
type answer struct {
	text  []byte
	calls []event.ModelCall
}

func (a *answer) say(text string) { a.text = append(a.text, text...) }

func (a *answer) call(name, arguments string) {
	a.calls = append(a.calls, event.ModelCall{Name: name, Arguments: arguments})
}

func (a *answer) chat(messages [][]byte) {
	for _, m := range messages {
		a.say(textAt(m, "content", "content.*.text", "refusal"))
		for _, c := range find(m, "tool_calls.*.function", "tool_calls.*.custom") {
			if name, arguments := textAt(c, "name"), textAt(c, "arguments", "input"); name != "" || arguments != "" {
				a.call(name, arguments) // Snowflake sends an empty custom beside each function
			}
		}
	}
}

func (a *answer) responses(items [][]byte) {
	for _, item := range items {
		switch textAt(item, "type") {
		case "message":
			a.say(textAt(item, "content.*.text", "content.*.refusal"))
		case "function_call", "custom_tool_call":
			a.call(textAt(item, "name"), textAt(item, "arguments", "input"))
		}
	}
}

func (a *answer) anthropic(value []byte) {
	add := func(block, frame []byte) {
		switch textAt(block, "type") {
		case "text":
			a.say(textAt(block, "text") + textAt(frame, "deltas.*.text"))
		case "tool_use":
			a.call(textAt(block, "name"), cmp.Or(textAt(frame, "deltas.*.partial_json"), string(member(block, "input"))))
		}
	}
	for _, block := range find(value, "body.content.*") {
		add(block, nil)
	}
	for _, frame := range find(value, "frames.*") {
		add(member(frame, "content_block"), frame)
	}
}

func (a *answer) gemini(parts [][]byte) {
	for _, part := range parts {
		if c := member(part, "functionCall"); scan.IsObject(c) {
			a.call(textAt(c, "name"), string(member(c, "args")))
		} else if string(member(part, "thought")) != "true" {
			a.say(textAt(part, "text"))
		}
	}
}

func (a *answer) aiSDK(parts [][]byte) {
	for _, part := range parts {
		switch textAt(part, "type") {
		case "text-delta":
			a.say(textAt(part, "delta"))
		case "tool-call":
			a.call(textAt(part, "toolName"), textAt(part, "input"))
		}
	}
}

func (a *answer) tanStack(chunks [][]byte) {
	first := len(a.calls)
	var ids []string
	for _, chunk := range chunks {
		switch id := textAt(chunk, "toolCallId"); textAt(chunk, "type") {
		case "TEXT_MESSAGE_CONTENT":
			a.say(textAt(chunk, "delta"))
		case "TOOL_CALL_START":
			if len(ids) < maxCalls && !slices.Contains(ids, id) {
				ids = append(ids, id)
				a.call(cmp.Or(textAt(chunk, "toolCallName"), textAt(chunk, "toolName")), "")
			}
		case "TOOL_CALL_ARGS":
			if i := slices.Index(ids, id); i >= 0 && len(a.calls[first+i].Arguments) <= maxTextBytes {
				a.calls[first+i].Arguments += textAt(chunk, "delta")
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
			found = append(found, find(member(raw, name), rest)...)
		case raw[0] == '[':
			list := scan.Elements(raw)
			for v, ok := list.Next(); ok; v, ok = list.Next() {
				if found = append(found, find(v, rest)...); name == "0" {
					break
				}
			}
		}
	}
	return found
}

func member(raw []byte, name string) []byte {
	if !scan.IsObject(raw) {
		return nil
	}
	return scan.Member(raw, name)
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
