package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// In the Responses API, the program runs some built-in tools itself, such as a shell or a browser. Each of these needs its result
// as an item of a special form. This file makes such items from the results in a transcript.

// outputTypes has the types of the results that are not named like their call with the suffix "_output".
var outputTypes = map[string]string{"tool_search_call": "tool_search_output", "mcp_approval_request": "mcp_approval_response"}

// outputFor returns the items with the result of a built-in tool that the program runs. If the stored result is such an item, it
// stays as it is. For any other result of an unknown tool, outputFor returns nil.
//
// A call without a result gets a failure for a shell or a patch, a blank screenshot, or a denied approval.
func outputFor(call json.RawMessage, e exchange) []json.RawMessage {
	kind, id, resultText := text(call, "type"), text(call, pairField(call)), joinText(e.result)
	outputType, reference := cmp.Or(outputTypes[kind], kind+"_output"), "call_id"
	if kind == "mcp_approval_request" {
		reference = "approval_request_id"
	}
	var value []byte
	if json.Valid([]byte(resultText)) {
		value = []byte(strings.TrimSpace(resultText))
	}
	out, succeeded := stringObject("type", outputType, reference, id), !e.failed && !e.unfinished
	switch {
	case text(value, "type") == outputType:
		out = storedOutput(value, reference, id)
	case kind == "shell_call":
		out = withField(out, "output", shellOutput(resultText, value, succeeded))
	case kind == "local_shell_call":
		out = withText(out, "output", resultText)
	case kind == "apply_patch_call":
		out = patchOutput(out, resultText, value, succeeded)
	case kind == "tool_search_call":
		out = withField(withText(withText(out, "execution", "client"), "status", "completed"), "tools", array(listIn(value, "tools", "type")...))
	case kind == "mcp_approval_request":
		decision := cmp.Or(string(field(value, "approve")), string(field(value, "approved")), string(value))
		out = withField(out, "approve", encode(succeeded && decision == "true"))
	case kind == "computer_call":
		return computerOutput(out, e, value)
	default:
		return nil
	}
	return []json.RawMessage{out}
}

// storedOutput returns a result that is an output item already. Its field reference gets the id of the call.
func storedOutput(item json.RawMessage, reference, callID string) json.RawMessage {
	if field(item, reference) == nil && field(item, "id") != nil { // the output of a local shell can have only an id
		return item
	}
	return withText(item, reference, callID)
}

// patchOutput adds the status and the text of an applied patch to out. value is the result if that is JSON.
func patchOutput(out json.RawMessage, resultText string, value []byte, succeeded bool) json.RawMessage {
	status := "completed"
	if !succeeded || text(value, "status") == "failed" {
		status = "failed"
	}
	return withText(withText(out, "status", status), "output", cmp.Or(text(value, "output"), resultText))
}

// listIn returns the objects of a value, or of its field name, if all of them have a required field.
func listIn(value []byte, name, required string) []json.RawMessage {
	list := append(objects(value), objects(value, name)...)
	if slices.ContainsFunc(list, func(one json.RawMessage) bool { return field(one, required) == nil }) {
		return nil
	}
	return list
}

// shellOutput returns the output of a shell call. value is the result as JSON, or nil if it is not JSON.
func shellOutput(resultText string, value []byte, succeeded bool) json.RawMessage {
	if list := listIn(value, "output", "outcome"); len(list) > 0 {
		return array(list...)
	}
	if succeeded {
		return array(withField(stringObject("stdout", resultText, "stderr", ""), "outcome", []byte(`{"type":"exit","exit_code":0}`)))
	}
	return array(withField(stringObject("stdout", "", "stderr", resultText), "outcome", []byte(`{"type":"exit","exit_code":1}`)))
}

// blankScreen is a PNG with one white pixel.
const blankScreen = "data:image/png;base64,iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4//8/AAX+Av4N70a4AAAAAElFTkSuQmCC"

// computerOutput completes an item that must have a screenshot, and can have no text. Any other result follows in a message.
func computerOutput(out json.RawMessage, e exchange, value []byte) []json.RawMessage {
	showing := func(url string) json.RawMessage {
		return withField(out, "output", stringObject("type", "computer_screenshot", "image_url", url))
	}
	if text(value, "type") == "computer_screenshot" {
		return []json.RawMessage{withField(out, "output", value)}
	}
	for _, p := range e.result {
		if p.isImage() {
			return []json.RawMessage{showing(p.asURL())}
		}
		if strings.HasPrefix(p.text, "data:image/") && !strings.Contains(p.text, " ") { // a text that was cut has spaces
			return []json.RawMessage{showing(p.text)}
		}
	}
	note := "Call " + text(out, "call_id") + " has no screenshot. Its result:\n" + joinText(e.result)
	return []json.RawMessage{showing(blankScreen), stringObject("role", "user", "content", note)}
}
