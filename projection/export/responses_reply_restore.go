package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// A transcript lacks parts of a model's reply, such as encrypted reasoning. So a later prompt for the same model gets the original reply
// from its step record instead. This is called restoring the reply: see [Answer]. This file does it for the Responses API, where the
// "pieces" of a reply are its output items.
//
// A built-in tool is one that OpenAI defines, such as a shell. OpenAI rejects a prompt in which the call of such a tool lacks its
// result, so most of the code pairs these calls with results.
//
// A group is one message of the transcript with its tool calls. An exchange is one such call with its result. The transcript has
// exchanges for built-in tools, too. Their providerID is the id that the call has in the original reply.

// itemFields has the types of items that may have fewer fields in a prompt than in a reply.
var itemFields = map[string][]string{"image_generation_call": {"type", "id", "status", "result"}}

// optionalID has the types of items that are valid without their id.
var optionalID = strings.Fields(`message compaction function_call custom_tool_call shell_call shell_call_output
	apply_patch_call apply_patch_call_output tool_search_call tool_search_output`)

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

func isOutput(item json.RawMessage) bool { return strings.HasSuffix(text(item, "type"), "_output") }

// canExpire reports whether an item is only a reference to reasoning that the provider has stored.
func canExpire(item json.RawMessage) bool {
	return text(item, "type") == "reasoning" && len(stringBody(item, "encrypted_content")) == 0 && firstObject(item, "content") == nil
}

// pairField returns the name of the field by which a result refers to an item.
func pairField(item json.RawMessage) string {
	if text(item, "type") == "mcp_approval_request" {
		return "id"
	}
	return "call_id"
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

// builtInCalls pairs the calls of built-in tools in one prompt with their results. The keys of its maps are the ids by which
// results refer to calls ([pairField]). An item that is no call, such as a message, has the id "". Both maps always contain "",
// so such an item never needs a result, and an absent reference never dangles.
type builtInCalls struct {
	hasResult map[string]bool // the calls whose result is an item of a reply
	inPrompt  map[string]bool // the calls that the prompt has so far
}

// completeResponses gives each call of a built-in tool in the restored replies a result, or removes the call.
func completeResponses(groups []messageGroup) {
	calls := builtInCalls{hasResult: map[string]bool{"": true}, inPrompt: map[string]bool{"": true}}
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

// complete rewrites a reply in place: it removes the items that cannot stay, and adds the results that the others need. OpenAI
// accepts reasoning and the field "id" only together with the neighbouring items. So if an item cannot stay, the others lose that
// field. An item that is not valid without it, such as reasoning, is removed.
func (c builtInCalls) complete(reply *originalReply) {
	exchanges := map[string]exchange{}
	for _, e := range reply.builtIn {
		exchanges[e.providerID] = e
	}
	items := c.usableItems(reply.pieces, exchanges)
	// The reply is whole if it has lost no item, and does not end with reasoning, which needs an item after it.
	isWhole := len(items) == len(reply.pieces) && text(items[len(items)-1], "type") != "reasoning"
	reply.pieces = nil
	keptIDs := map[string]bool{} // of the items that stay in the reply
	for _, item := range items {
		// id pairs a call with its result, and is usually the call_id. needsID is about the item's own field "id".
		id, needsID := text(item, pairField(item)), !slices.Contains(optionalID, text(item, "type"))
		if c.isOrphan(item, id, !isWhole && needsID) {
			continue
		}
		// An item without a call_id is known by its own id.
		keptIDs[cmp.Or(id, text(item, "id"))] = true
		if c.needsResult(item) {
			// If an earlier call in the prompt has the same id, this call takes the id of its exchange instead.
			if c.inPrompt[id] {
				item = withText(item, pairField(item), exchanges[id].id)
			}
			reply.outputs = append(reply.outputs, outputFor(item, exchanges[id])...)
		}
		if !isWhole && !needsID {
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
		reply.asFunctionCalls = slices.DeleteFunc(reply.builtIn, func(e exchange) bool { return keptIDs[e.providerID] })
	}
}

// usableItems returns the items without those that can expire, and without the open calls for which there is no output.
func (c builtInCalls) usableItems(items []json.RawMessage, exchanges map[string]exchange) []json.RawMessage {
	return slices.DeleteFunc(slices.Clone(items), func(item json.RawMessage) bool {
		e, hasExchange := exchanges[text(item, pairField(item))]
		return canExpire(item) || c.needsResult(item) && (!hasExchange || outputFor(item, e) == nil)
	})
}

// isOrphan reports whether the prompt lacks what an item needs: a result needs its call, and another item can need its neighbours.
func (c builtInCalls) isOrphan(item json.RawMessage, callID string, lacksNeighbours bool) bool {
	if isOutput(item) && callID != "" {
		return !c.inPrompt[callID]
	}
	return lacksNeighbours
}

// needsResult reports whether an item is the call of a built-in tool that needs a result from the program.
func (c builtInCalls) needsResult(item json.RawMessage) bool {
	return !isFunctionCall(item) && !c.hasResult[text(item, pairField(item))]
}

// withoutDanglingReferences removes the references to calls that the prompt lacks.
func (c builtInCalls) withoutDanglingReferences(item json.RawMessage) json.RawMessage {
	if c.inPrompt[text(item, "caller", "caller_id")] && c.inPrompt[text(item, "approval_request_id")] {
		return item
	}
	return withoutFields(item, "caller", "approval_request_id")
}

// responsesReply returns the items of a restored group, in this order: the reply's own items, the results of its function calls,
// the results of its built-in tools, and a user message with the attachments of results, if there are any.
func responsesReply(g messageGroup) []json.RawMessage {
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
