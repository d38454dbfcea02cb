package export

import (
	"encoding/json"
	"slices"
)

// A transcript lacks parts of a model's reply, such as encrypted reasoning. So a later prompt for the same model gets the original reply
// from its step record instead: see [Reply]. This file reads and writes such a reply for OpenAI's Responses API, where the "pieces"
// of a reply are its output items.
//
// For example, the record has the items reasoning, message and function_call. The prompt gets these three, and then a
// function_call_output. That comes from the transcript, where the call with its result is an [exchange].

// itemFields has the types of items that may have fewer fields in a prompt than in a reply.
var itemFields = map[string][]string{"image_generation_call": {"type", "id", "status", "result"}}

// responsesPieces returns the output items of a stored reply, with only the fields that a prompt may have. The step record has
// the response's "body", or the "frames" of a streamed response. Of these, the last one with an output counts.
func responsesPieces(value []byte) []json.RawMessage {
	items := objects(value, "body", "output")
	for _, frame := range objects(value, "frames") {
		if output := objects(frame, "response", "output"); len(output) > 0 {
			items = output
		}
	}
	for i, item := range items {
		if names, ok := itemFields[text(item, "type")]; ok {
			items[i] = onlyFields(item, names...)
		} else {
			items[i] = withoutFields(item, "created_by", "item_id", "output_index")
		}
	}
	return items
}

func isFunctionCall(item json.RawMessage) bool {
	kind := text(item, "type")
	return kind == "function_call" || kind == "custom_tool_call"
}

// responsesVisible returns the text or the function call of an item, which is what the transcript shows of it: see [formatSpec.visible].
func responsesVisible(item json.RawMessage) ([]byte, []json.RawMessage) {
	switch {
	case isFunctionCall(item):
		return nil, []json.RawMessage{item}
	case text(item, "type") == "message":
		return textBody(field(item, "content")), nil
	}
	return nil, nil
}

// responsesReply returns the items for one reply. g has the original reply, and its calls with their results from the transcript.
// The order is: the reply's own items, the results of its function calls, the results of its built-in tools (original.outputs),
// and a user message with the attachments of results, if there are any.
func responsesReply(g messageGroup) []json.RawMessage {
	// results has one item for each exchange, and then that user message.
	var items, results []json.RawMessage
	for _, e := range g.results(g.exchanges) {
		results = append(results, responsesItems(e)...)
	}
	calls := 0 // the function calls so far. The nth of them belongs to the nth exchange and to the nth result
	for _, item := range g.original.pieces {
		if isFunctionCall(item) {
			e, kind := g.exchanges[calls], text(item, "type")
			item = withText(item, "call_id", e.id)
			// A model can write a call that its own provider rejects in a prompt. So the exchange's cleaned call replaces it.
			if kind == "function_call" {
				item = e.repair(item)
			} else {
				item = e.repairCustom(item)
			}
			// The result must have the type that fits its call, and the same caller.
			results[calls] = withText(results[calls], "type", kind+"_output")
			if text(item, "caller", "caller_id") != "" {
				results[calls] = withField(results[calls], "caller", field(item, "caller"))
			}
			calls++
		}
		items = append(items, item)
	}
	return slices.Concat(items, results[:calls], g.original.outputs, results[calls:])
}
