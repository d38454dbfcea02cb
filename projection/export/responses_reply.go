package export

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// itemMembers has the types of items that may have fewer members in a prompt than in an answer.
var itemMembers = map[string][]string{"image_generation_call": {"type", "id", "status", "result"}}

// optionalID has the types of items that are valid without their id.
var optionalID = strings.Fields(`message compaction function_call custom_tool_call shell_call shell_call_output
	apply_patch_call apply_patch_call_output tool_search_call tool_search_output`)

func responsesPieces(value []byte) []json.RawMessage {
	items := objects(value, "body", "output")
	for _, frame := range objects(value, "frames") {
		if output := objects(frame, "response", "output"); len(output) > 0 {
			items = output
		}
	}
	for i, item := range items {
		if names, ok := itemMembers[text(item, "type")]; ok {
			items[i] = only(item, names...)
		} else {
			items[i] = without(item, "created_by", "item_id", "output_index")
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
	return text(item, "type") == "reasoning" && len(body(item, "encrypted_content")) == 0 && first(item, "content") == nil
}

// pairMember returns the name of the member by which a result refers to an item.
func pairMember(item json.RawMessage) string {
	if text(item, "type") == "mcp_approval_request" {
		return "id"
	}
	return "call_id"
}

func responsesShown(item json.RawMessage) ([]byte, []json.RawMessage) {
	switch {
	case isFunctionCall(item):
		return nil, []json.RawMessage{item}
	case text(item, "type") == "message":
		return textBody(member(item, "content")), nil
	}
	return nil, nil
}

// builtInCalls pairs the calls of built-in tools in one prompt with their results.
type builtInCalls struct {
	answered map[string]bool // by an item of an answer
	kept     map[string]bool // in the prompt so far
}

func completeResponses(turns []turn) {
	calls := builtInCalls{answered: map[string]bool{"": true}, kept: map[string]bool{"": true}}
	for _, own := range originals(turns) {
		for _, item := range own.pieces {
			if isOutput(item) {
				calls.answered[text(item, "call_id")] = true
			}
		}
	}
	for _, own := range originals(turns) {
		calls.complete(own)
	}
}

// complete adds the results that an answer needs. If an item cannot stay, the reasoning and the ids go too, because OpenAI
// accepts those only together with their neighbours.
func (c builtInCalls) complete(own *original) {
	shown := map[string]exchange{}
	for _, e := range own.builtIn {
		shown[e.providerID] = e
	}
	items := slices.DeleteFunc(slices.Clone(own.pieces), func(item json.RawMessage) bool {
		e, isShown := shown[text(item, pairMember(item))]
		return canExpire(item) || c.isOpen(item) && (!isShown || outputFor(item, e) == nil)
	})
	isWhole := len(items) == len(own.pieces) && text(items[len(items)-1], "type") != "reasoning"
	own.pieces = nil
	covered := map[string]bool{}
	for _, item := range items {
		id, needsID := text(item, pairMember(item)), !slices.Contains(optionalID, text(item, "type"))
		if isResult := isOutput(item) && id != ""; isResult && !c.kept[id] || !isResult && !isWhole && needsID {
			continue
		}
		covered[cmp.Or(id, text(item, "id"))] = true
		if c.isOpen(item) {
			if c.kept[id] {
				item = withText(item, pairMember(item), shown[id].id)
			}
			own.outputs = append(own.outputs, outputFor(item, shown[id])...)
		}
		if !isWhole && !needsID {
			item = without(item, "id")
		}
		own.pieces, c.kept[id] = append(own.pieces, c.withoutLooseEnds(item)), true
	}
	if isWhole {
		own.activities = nil
	} else {
		own.lost = slices.DeleteFunc(own.builtIn, func(e exchange) bool { return covered[e.providerID] })
	}
}

// isOpen reports whether an item is the call of a built-in tool that needs a result from the program.
func (c builtInCalls) isOpen(item json.RawMessage) bool {
	return !isFunctionCall(item) && !c.answered[text(item, pairMember(item))]
}

// withoutLooseEnds removes the references to calls that the prompt lacks.
func (c builtInCalls) withoutLooseEnds(item json.RawMessage) json.RawMessage {
	if c.kept[text(item, "caller", "caller_id")] && c.kept[text(item, "approval_request_id")] {
		return item
	}
	return without(item, "caller", "approval_request_id")
}

// responsesAnswer returns the items of a restored turn, with the results of its calls.
func responsesAnswer(t turn) []json.RawMessage {
	var items, results []json.RawMessage
	for _, e := range t.results(t.exchanges) {
		results = append(results, responsesItems(e)...)
	}
	calls := 0
	for _, item := range t.own.pieces {
		if isFunctionCall(item) {
			e, kind := t.exchanges[calls], text(item, "type")
			if item = withText(item, "call_id", e.id); kind == "function_call" {
				item = e.repair(item)
			} else {
				item = e.repairCustom(item)
			}
			results[calls] = withText(results[calls], "type", kind+"_output")
			if text(item, "caller", "caller_id") != "" {
				results[calls] = with(results[calls], "caller", member(item, "caller"))
			}
			calls++
		}
		items = append(items, item)
	}
	return slices.Concat(items, results[:calls], t.own.outputs, results[calls:])
}
