package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// outputTypes has the items whose result has another type than theirs with "_output".
var outputTypes = map[string]string{"tool_search_call": "tool_search_output", "mcp_approval_request": "mcp_approval_response"}

// outputFor returns the items that answer the call of a built-in tool that the program runs. If the result is such an item, it
// stays as it is. For any other result of an unknown tool, outputFor returns nil.
//
// A call without a result gets a failure for a shell or a patch, a blank screenshot, or a denied approval.
func outputFor(call json.RawMessage, e exchange) []json.RawMessage {
	kind, id, said := text(call, "type"), text(call, pairMember(call)), joinText(e.result)
	outputType, reference := cmp.Or(outputTypes[kind], kind+"_output"), "call_id"
	if kind == "mcp_approval_request" {
		reference = "approval_request_id"
	}
	var value []byte
	if json.Valid([]byte(said)) {
		value = []byte(strings.TrimSpace(said))
	}
	out, worked := texts("type", outputType, reference, id), !e.failed && !e.unfinished
	switch {
	case text(value, "type") == outputType:
		if out = value; member(value, reference) != nil || member(value, "id") == nil { // the output of a local shell can have only an id
			out = withText(value, reference, id)
		}
	case kind == "shell_call":
		out = with(out, "output", shellOutput(said, value, worked))
	case kind == "local_shell_call":
		out = withText(out, "output", said)
	case kind == "apply_patch_call":
		status := "completed"
		if !worked || text(value, "status") == "failed" {
			status = "failed"
		}
		out = withText(withText(out, "status", status), "output", cmp.Or(text(value, "output"), said))
	case kind == "tool_search_call":
		out = with(withText(withText(out, "execution", "client"), "status", "completed"), "tools", array(listIn(value, "tools", "type")...))
	case kind == "mcp_approval_request":
		answer := cmp.Or(string(member(value, "approve")), string(member(value, "approved")), string(value))
		out = with(out, "approve", encode(worked && answer == "true"))
	case kind == "computer_call":
		return computerOutput(out, e, value)
	default:
		return nil
	}
	return []json.RawMessage{out}
}

// listIn returns the objects of a value, or of its member name, if all of them have a required member.
func listIn(value []byte, name, required string) []json.RawMessage {
	list := append(objects(value), objects(value, name)...)
	if slices.ContainsFunc(list, func(one json.RawMessage) bool { return member(one, required) == nil }) {
		return nil
	}
	return list
}

func shellOutput(said string, value []byte, worked bool) json.RawMessage {
	if list := listIn(value, "output", "outcome"); len(list) > 0 {
		return array(list...)
	}
	if worked {
		return array(with(texts("stdout", said, "stderr", ""), "outcome", []byte(`{"type":"exit","exit_code":0}`)))
	}
	return array(with(texts("stdout", "", "stderr", said), "outcome", []byte(`{"type":"exit","exit_code":1}`)))
}

// blankScreen is a PNG with one white pixel.
const blankScreen = "data:image/png;base64,iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4//8/AAX+Av4N70a4AAAAAElFTkSuQmCC"

// computerOutput completes an item that must have a screenshot, and can have no text. Any other result follows in a message.
func computerOutput(out json.RawMessage, e exchange, value []byte) []json.RawMessage {
	showing := func(url string) json.RawMessage {
		return with(out, "output", texts("type", "computer_screenshot", "image_url", url))
	}
	if text(value, "type") == "computer_screenshot" {
		return []json.RawMessage{with(out, "output", value)}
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
	return []json.RawMessage{showing(blankScreen), texts("role", "user", "content", note)}
}
