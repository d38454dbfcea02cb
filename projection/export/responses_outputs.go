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

// outputFor returns the items with the result of a built-in tool that the program runs. call is the model's item, and e is the
// same call in the transcript, with its result. If that result is an output item already, it stays as it is. For any other
// result of an unknown tool, outputFor returns nil.
//
// A call without a result gets a failure for a shell or a patch, a blank screenshot, or a denied approval.
func outputFor(call json.RawMessage, e exchange) []json.RawMessage {
	// text reads a string field of a JSON object. pairField names the field that has the call's id.
	kind, id, resultText := text(call, "type"), text(call, pairField(call)), joinText(e.result)
	// idField is the field in which the output repeats that id.
	outputType, idField := cmp.Or(outputTypes[kind], kind+"_output"), "call_id"
	if kind == "mcp_approval_request" {
		idField = "approval_request_id"
	}
	var resultJSON []byte // nil if the result is not JSON
	if json.Valid([]byte(resultText)) {
		resultJSON = []byte(strings.TrimSpace(resultText))
	}
	out, succeeded := stringObject("type", outputType, idField, id), !e.failed && !e.unfinished
	switch {
	case text(resultJSON, "type") == outputType:
		out = storedOutput(resultJSON, idField, id)
	case kind == "shell_call":
		out = withField(out, "output", shellOutput(resultText, resultJSON, succeeded))
	case kind == "local_shell_call":
		out = withText(out, "output", resultText)
	case kind == "apply_patch_call":
		out = patchOutput(out, resultText, resultJSON, succeeded)
	case kind == "tool_search_call":
		out = withField(withText(withText(out, "execution", "client"), "status", "completed"), "tools", array(listIn(resultJSON, "tools", "type")...))
	case kind == "mcp_approval_request":
		// The result can be {"approve":true}, {"approved":true} or only true.
		decision := cmp.Or(string(field(resultJSON, "approve")), string(field(resultJSON, "approved")), string(resultJSON))
		out = withField(out, "approve", encode(succeeded && decision == "true"))
	case kind == "computer_call":
		return computerOutput(out, e, resultJSON)
	default:
		return nil
	}
	return []json.RawMessage{out}
}

// storedOutput returns a result that is an output item already. It writes the id of the call into the field idField.
func storedOutput(item json.RawMessage, idField, callID string) json.RawMessage {
	if field(item, idField) == nil && field(item, "id") != nil { // the output of a local shell can have only an id
		return item
	}
	return withText(item, idField, callID)
}

// patchOutput adds the status and the text of an applied patch to out. resultJSON is nil if the result is not JSON.
func patchOutput(out json.RawMessage, resultText string, resultJSON []byte, succeeded bool) json.RawMessage {
	status := "completed"
	if !succeeded || text(resultJSON, "status") == "failed" {
		status = "failed"
	}
	return withText(withText(out, "status", status), "output", cmp.Or(text(resultJSON, "output"), resultText))
}

// listIn returns the objects of an array. value is that array, or an object that has it in the field name. If one of the objects
// lacks the field required, listIn returns nil.
func listIn(value []byte, name, required string) []json.RawMessage {
	list := append(objects(value), objects(value, name)...)
	if slices.ContainsFunc(list, func(one json.RawMessage) bool { return field(one, required) == nil }) {
		return nil
	}
	return list
}

// shellOutput returns the output of a shell call. resultJSON is the result as JSON, or nil if it is not JSON.
func shellOutput(resultText string, resultJSON []byte, succeeded bool) json.RawMessage {
	if list := listIn(resultJSON, "output", "outcome"); len(list) > 0 {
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
func computerOutput(out json.RawMessage, e exchange, resultJSON []byte) []json.RawMessage {
	showing := func(url string) json.RawMessage {
		return withField(out, "output", stringObject("type", "computer_screenshot", "image_url", url))
	}
	if text(resultJSON, "type") == "computer_screenshot" {
		return []json.RawMessage{withField(out, "output", resultJSON)}
	}
	for _, p := range e.result {
		if p.isImage() {
			return []json.RawMessage{showing(p.asURL())}
		}
		// A text can be the data URL of an image. If it was shortened, the note about the cut has put spaces into it.
		if strings.HasPrefix(p.text, "data:image/") && !strings.Contains(p.text, " ") {
			return []json.RawMessage{showing(p.text)}
		}
	}
	note := "Call " + text(out, "call_id") + " has no screenshot. Its result:\n" + joinText(e.result)
	return []json.RawMessage{showing(blankScreen), stringObject("role", "user", "content", note)}
}
