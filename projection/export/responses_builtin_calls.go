package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// OpenAI's Responses API has built-in tools that the program runs, such as a shell. It rejects a prompt in which such a call lacks
// its result. This file adds these results to the model's original replies, and removes the items that cannot go into a prompt.
// An original reply has the items as the model has sent them. It is "restored": it replaces its messages from the transcript.
//
// For example, a reply has the items reasoning, shell_call and message. The transcript has the call with its result, as an
// [exchange]. From that, the reply gets a shell_call_output. Without the exchange, the call must go, and the reply is no longer
// "whole". OpenAI accepts an item's own field "id" only in a whole reply. So the message loses that field, and the reasoning, which
// is not valid without it, goes too.

// optionalID has the types of items that are valid without their id.
var optionalID = strings.Fields(`message compaction function_call custom_tool_call shell_call shell_call_output
	apply_patch_call apply_patch_call_output tool_search_call tool_search_output`)

// builtInCalls has the calls of one prompt, by their [pairID].
type builtInCalls struct {
	hasResult map[string]bool // the calls whose result is an item of a reply
	inPrompt  map[string]bool // the calls that the prompt has so far
}

// completeResponses gives each call of a built-in tool in the restored replies a result, or removes the call.
func completeResponses(groups []messageGroup) {
	calls := builtInCalls{hasResult: map[string]bool{}, inPrompt: map[string]bool{}}
	for _, reply := range originals(groups) {
		for _, item := range reply.pieces {
			if isOutput(item) {
				calls.hasResult[text(item, "call_id")] = true
			}
		}
	}
	for _, reply := range originals(groups) {
		calls.complete(reply)
	}
}

// complete rewrites a reply in place. It reads the items from reply.pieces, and the exchanges of built-in tools from
// reply.builtIn. The items that can stay go back into reply.pieces, and the results that it makes go into reply.outputs.
func (c builtInCalls) complete(reply *originalReply) {
	exchanges := map[string]exchange{} // by the id that the call has in the reply
	for _, e := range reply.builtIn {
		exchanges[e.providerID] = e
	}
	items := c.usableItems(reply.pieces, exchanges)
	// Reasoning needs an item after it.
	isWhole := len(items) == len(reply.pieces) && text(items[len(items)-1], "type") != "reasoning"
	reply.pieces = nil
	// kept has the items that stay, by their pairID, or else by their own id.
	kept := map[string]bool{}
	for _, item := range items {
		id, needsOwnID := pairID(item), !slices.Contains(optionalID, text(item, "type"))
		if isOutput(item) && id != "" {
			if c.lacks(id) { // a result stays only with its call
				continue
			}
		} else if needsOwnID && !isWhole {
			continue
		}
		kept[cmp.Or(id, text(item, "id"))] = true
		if c.needsResult(item) {
			// A reused id is replaced. outputFor then builds the call's result from the exchange.
			if c.inPrompt[id] { // an earlier call has this id, but that of the exchange is unique
				item = withText(item, pairField(item), exchanges[id].id)
			}
			reply.outputs = append(reply.outputs, outputFor(item, exchanges[id])...)
		}
		if !isWhole && !needsOwnID {
			item = withoutFields(item, "id")
		}
		reply.pieces = append(reply.pieces, c.withoutDanglingReferences(item))
		c.inPrompt[id] = true
	}
	if isWhole {
		// The items cover all that the transcript shows as activities, so the prompt needs no messages for these.
		reply.activities = nil
	} else {
		// The calls of built-in tools that have lost their item go into the prompt as calls of functions.
		reply.asFunctionCalls = slices.DeleteFunc(reply.builtIn, func(e exchange) bool { return kept[e.providerID] })
	}
}

// usableItems returns the items without those that can expire, and without the calls for which no result can be made.
func (c builtInCalls) usableItems(items []json.RawMessage, exchanges map[string]exchange) []json.RawMessage {
	return slices.DeleteFunc(slices.Clone(items), func(item json.RawMessage) bool {
		e, hasExchange := exchanges[pairID(item)]
		return canExpire(item) || c.needsResult(item) && (!hasExchange || outputFor(item, e) == nil)
	})
}

// canExpire reports whether an item is only a reference to reasoning that the provider has stored.
func canExpire(item json.RawMessage) bool {
	return text(item, "type") == "reasoning" && len(stringBody(item, "encrypted_content")) == 0 && firstObject(item, "content") == nil
}

// needsResult reports whether an item is the call of a built-in tool that needs a result from the program.
func (c builtInCalls) needsResult(item json.RawMessage) bool {
	id := pairID(item)
	return id != "" && !isFunctionCall(item) && !c.hasResult[id]
}

// withoutDanglingReferences removes the references to calls that the prompt lacks.
func (c builtInCalls) withoutDanglingReferences(item json.RawMessage) json.RawMessage {
	if c.lacks(text(item, "caller", "caller_id")) || c.lacks(text(item, "approval_request_id")) {
		return withoutFields(item, "caller", "approval_request_id")
	}
	return item
}

func (c builtInCalls) lacks(callID string) bool { return callID != "" && !c.inPrompt[callID] }

// pairID returns the id that pairs a call with its result. It is "" for other items, such as a message.
func pairID(item json.RawMessage) string { return text(item, pairField(item)) }

// pairField returns the name of the field by which a result refers to an item.
func pairField(item json.RawMessage) string {
	if text(item, "type") == "mcp_approval_request" {
		return "id"
	}
	return "call_id"
}

func isOutput(item json.RawMessage) bool { return strings.HasSuffix(text(item, "type"), "_output") }
