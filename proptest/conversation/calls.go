package conversation

import (
	"fmt"
	"slices"
)

// callInParallel interleaves the events of calls. See [Turn.Order].
func (b *builder) callInParallel(parent object, calls []Call, order []int) {
	var unfinished [][]func()
	for i, call := range calls {
		unfinished = append(unfinished, b.stepsOf(parent, fmt.Sprint(parent["id"], "-call-", i), call))
	}
	for n := 0; len(unfinished) > 0; n++ {
		i := n % len(unfinished)
		if n < len(order) {
			i = order[n] % len(unfinished)
		}
		unfinished[i][0]()
		if unfinished[i] = unfinished[i][1:]; len(unfinished[i]) == 0 {
			unfinished = slices.Delete(unfinished, i, i+1)
		}
	}
}

// stepsOf returns one function for each event of a call.
func (b *builder) stepsOf(parent object, id string, call Call) []func() {
	var entry object
	steps := []func(){func() { entry = b.startCall(parent, id, call.Arguments) }}
	for _, delta := range call.Arguments {
		steps = append(steps, func() { b.send("TOOL_CALL_ARGS", object{"toolCallId": id, "delta": quote(delta)}) })
	}
	return append(steps,
		func() { b.send("TOOL_CALL_END", object{"toolCallId": id}) },
		func() {
			result := b.expectResult(entry, "completed", call.Result)
			entry["outcome"] = "succeeded"
			if b.server.MessageSnapshots && b.server.NoResultEvents {
				delete(entry, "resultMessageId") // the next snapshot decides it
				return
			}
			b.send("TOOL_CALL_RESULT", object{"toolCallId": id, "messageId": result["id"], "content": result["content"]})
		})
}

// startCall returns the call's entry in the tool history. The caller sends the arguments.
func (b *builder) startCall(parent object, id string, arguments Text) (entry object) {
	b.send("TOOL_CALL_START", object{"toolCallId": id, "toolCallName": "search", "parentMessageId": parent["id"]})
	calls, _ := parent["toolCalls"].([]object)
	parent["toolCalls"] = append(calls, object{"id": id, "type": "function", "function": object{"name": "search", "arguments": arguments.whole()}})
	entry = object{"toolCallId": id, "name": "search", "arguments": arguments.whole(), "parentMessageId": parent["id"], "status": "streaming"}
	entry["outcome"] = "interrupted" // unless the call gets a result or an interrupt before the run ends
	b.tools = append(b.tools, entry)
	return entry
}

// expectResult adds a result to the tool history and to the transcript. It sends no event.
func (b *builder) expectResult(entry object, status string, result Text) (message object) {
	id := fmt.Sprint(entry["toolCallId"], "-result")
	entry["status"], entry["result"], entry["resultMessageId"] = status, result.whole(), id
	message = object{"id": id, "role": "tool", "toolCallId": entry["toolCallId"], "content": result.whole()}
	b.messages = append(b.messages, message)
	return message
}
