package continuation

import (
	"maps"
	"strings"
)

// runOutput has the messages and tool calls of one failed run, by their ids. A retry removes the open ones from the transcript.
type runOutput struct {
	messages     map[string]bool // all that the agent has written
	chunked      map[string]bool // the messages that came as chunks, and so get no END event
	openMessages map[string]bool
	openCalls    map[string]bool // those whose arguments are not complete
}

func newRunOutput() runOutput {
	return runOutput{messages: map[string]bool{}, chunked: map[string]bool{}, openMessages: map[string]bool{}, openCalls: map[string]bool{}}
}

// addEvent reads an event. typ, message and call are its type, its messageId and its toolCallId.
func (o runOutput) addEvent(typ, message, call string, raw []byte) {
	switch typ {
	case "TEXT_MESSAGE_START", "REASONING_MESSAGE_START", "TEXT_MESSAGE_CHUNK", "REASONING_MESSAGE_CHUNK":
		if role := textOf(raw, "role"); role == "" || role == "assistant" || role == "reasoning" {
			o.messages[message], o.openMessages[message] = true, true
			o.chunked[message] = strings.HasSuffix(typ, "CHUNK")
		}
	case "TEXT_MESSAGE_END", "REASONING_MESSAGE_END":
		delete(o.openMessages, message)
	case "TOOL_CALL_START":
		o.openCalls[call] = true
	case "TOOL_CALL_END", "TOOL_CALL_CHUNK": // a call that comes as chunks has no END event to wait for
		delete(o.openCalls, call)
	}
}

// closeChunkedMessages is called when a step succeeds. The messages without an END event then count as complete.
func (o runOutput) closeChunkedMessages() {
	maps.DeleteFunc(o.openMessages, func(id string, _ bool) bool { return o.chunked[id] })
}
