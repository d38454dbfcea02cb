package conversation

import (
	"fmt"
	"maps"
	"slices"
)

// Server has the habits of an AG-UI server. The zero value names its input and sends no MESSAGES_SNAPSHOT.
type Server struct {
	NoInput bool // RUN_STARTED lacks the user's message, as with LangGraph
	// MessageSnapshots sends all messages except the reasoning after each turn. The following habits need it.
	MessageSnapshots bool
	NewIDs           bool // each snapshot has new ids for all messages but the user's, as with LlamaIndex
	NoResultEvents   bool // results are only in snapshots, as with LlamaIndex
	EarlierTurn      bool // snapshots begin with a turn that the log lacks. Its call has the id of the run's first call
}

// firstCall is the id of the first call of the first turn.
const firstCall = "answer-0-call-0"

// snapshotMessages sends a MESSAGES_SNAPSHOT after a turn. The expected transcript only gains what the server has not sent before.
func (b *builder) snapshotMessages(turn int) {
	if turn == 0 {
		if b.server.NoInput {
			b.messages = slices.Insert(b.messages, 0, b.userMessage)
		}
		if b.server.EarlierTurn {
			b.messages = append(b.earlierTurn(), b.messages...)
		}
	}
	var listed []object
	for _, message := range b.messages {
		if message["role"] == "reasoning" {
			continue
		}
		if b.server.NewIDs && message["role"] != "user" {
			message["id"] = fmt.Sprint("snapshot-", turn, "-", len(listed))
		}
		listed = append(listed, message)
		b.noteListedResult(message)
	}
	if b.server.EarlierTurn {
		listed[1], listed[2] = withCallID(listed[1], listed[2], firstCall)
	}
	b.send("MESSAGES_SNAPSHOT", object{"messages": listed})
}

// noteListedResult gives a call the id with which readers first see its result.
func (b *builder) noteListedResult(message object) {
	for _, entry := range b.tools {
		if entry["toolCallId"] == message["toolCallId"] && entry["resultMessageId"] == nil {
			entry["resultMessageId"] = message["id"]
		}
	}
}

// earlierTurn returns its messages as readers must get them. If the run has used the id of its call, that gets a suffix.
func (b *builder) earlierTurn() []object {
	id := firstCall
	if len(b.tools) > 0 {
		id += "--2"
	}
	call, result := withCallID(object{"id": "earlier-call", "role": "assistant"}, object{"id": "earlier-result", "role": "tool", "content": "old"}, id)
	return []object{{"id": "earlier-question", "role": "user", "content": "Before"}, call, result}
}

// withCallID returns copies of the earlier turn's call and result.
func withCallID(call, result object, id string) (object, object) {
	call, result = maps.Clone(call), maps.Clone(result)
	call["toolCalls"] = []object{{"id": id, "type": "function", "function": object{"name": "search", "arguments": "{}"}}}
	result["toolCallId"] = id
	return call, result
}
