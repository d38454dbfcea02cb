package export

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// A transcript lacks parts of a model's reply, such as signatures and citations. So a later prompt for the same model gets the original
// reply from its step record instead. This is called restoring the reply: see [Reply]. This file does it for Anthropic, where the
// "pieces" of a reply are content blocks. A record has the response's "body", or the "frames" of a streamed response.

// anthropicPieces returns the content blocks of a stored reply, without blank texts. A streamed reply is stored as frames.
func anthropicPieces(value []byte) []json.RawMessage {
	all := objects(value, "body", "content")
	for _, frame := range objects(value, "frames") {
		// Normally a stream begins with an empty message. But it has content if code that the provider runs calls a tool.
		all = append(all, objects(frame, "message", "content")...)
		if start := field(frame, "content_block"); scan.IsObject(start) {
			all = append(all, withDeltas(start, objects(frame, "deltas")))
		}
	}
	return slices.DeleteFunc(all, func(b json.RawMessage) bool {
		return text(b, "type") == "text" && strings.TrimSpace(text(b, "text")) == ""
	})
}

// continuedFields maps each type of delta that appends to a text to the delta's field with that text.
var continuedFields = map[string]string{"text_delta": "text", "thinking_delta": "thinking", "input_json_delta": "partial_json"}

// maxDeltaFields is how many fields of one block its deltas can set. Each of them costs a copy of the block.
const maxDeltaFields = 32

// withDeltas applies the deltas of a stream to the start of a block. It returns the block as a response without streaming would have it.
func withDeltas(b json.RawMessage, deltas []json.RawMessage) json.RawMessage {
	// appended has the joined text of the deltas for each field, still escaped as in JSON. set has the new values of the block's
	// fields.
	appended, set, citations := map[string][]byte{}, map[string][]byte{}, objects(b, "citations")
	for _, d := range deltas {
		if name, ok := continuedFields[text(d, "type")]; ok {
			appended[name] = append(appended[name], stringBody(d, name)...)
			continue
		}
		fields := scan.Fields(d)
		for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
			if string(name) == "citation" {
				citations = append(citations, v)
			} else if string(name) != "type" && !scan.IsNull(v) && len(set) < maxDeltaFields {
				set[string(name)] = v
			}
		}
	}
	// Text and thinking continue the block's field of that name. The parts of partial_json together are the JSON text of a tool's
	// arguments. They become the field input, unless they are no valid JSON.
	for name, more := range appended {
		if name != "partial_json" {
			set[name] = quoted(slices.Concat(stringBody(b, name), more))
		} else if arguments := text(quoted(more)); json.Valid([]byte(arguments)) {
			set["input"] = argumentsObject(arguments)
		}
	}
	if len(citations) > 0 {
		set["citations"] = array(citations...)
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		b = withField(b, name, set[name])
	}
	return b
}

// anthropicVisible returns the text or the tool call of a block, which is what the transcript shows of it: see [formatSpec.visible].
func anthropicVisible(b json.RawMessage) ([]byte, []json.RawMessage) {
	if text(b, "type") == "tool_use" {
		return nil, []json.RawMessage{b}
	}
	return stringBody(b, "text"), nil
}

// completeAnthropic removes dangling references from the restored replies. A group is a message with its tool calls.
//
// Some tools, such as a web search, are run by the provider. Their call is a block whose type ends with "_tool_use", and their
// result is a later block that names the call in tool_use_id. Such a call can lack its result, because the run ended before the
// reply with the result. A citation can refer to a document that only one request had.
func completeAnthropic(groups []messageGroup) {
	// First find the calls that have a result, and the URLs in these results.
	called, hasResult, resultURLs := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, reply := range originals(groups) {
		for _, b := range reply.pieces {
			called[text(b, "id")] = true
			if id := text(b, "tool_use_id"); id != "" && called[id] {
				hasResult[id] = true
				for _, result := range objects(b, "content") {
					resultURLs[text(result, "url")] = true
				}
			}
		}
	}
	delete(resultURLs, "")
	// isUnpaired reports whether an id lacks its call or its result.
	isUnpaired := func(id string) bool { return id != "" && !hasResult[id] }
	for _, reply := range originals(groups) {
		reply.pieces = slices.DeleteFunc(reply.pieces, func(b json.RawMessage) bool {
			kind := text(b, "type")
			callLacksResult := strings.HasSuffix(kind, "_tool_use") && !hasResult[text(b, "id")]
			resultLacksCall := isUnpaired(text(b, "tool_use_id"))
			// A plain tool_use always stays: the agent runs that tool, so its result is not in a reply.
			return kind != "tool_use" && (callLacksResult || resultLacksCall)
		})
		// A call whose result came in a cancelled reply has lost its block. But it has had its effect, so the model must get it.
		reply.asFunctionCalls = slices.DeleteFunc(reply.builtIn, func(e exchange) bool { return !e.ofCancelled })
		for i, b := range reply.pieces {
			// caller.tool_id names the call of the provider's tool whose code has made this call.
			if isUnpaired(text(b, "caller", "tool_id")) {
				b = withoutFields(b, "caller")
			}
			// One citation whose URL no result has removes all citations of the block.
			if slices.ContainsFunc(objects(b, "citations"), func(c json.RawMessage) bool { return !resultURLs[text(c, "url")] }) {
				b = withoutFields(b, "citations")
			}
			reply.pieces[i] = b
		}
	}
}

// anthropicReply returns the blocks of a message whose original reply was restored, or nil if it has nothing but thinking.
func anthropicReply(g messageGroup) (content []block) {
	// g.exchanges has the message's tool calls as the export sends them, in the order of the tool_use blocks. Each of these
	// blocks gets the id, name and input from there, so that it fits the exported result.
	remaining := g.exchanges
	for _, b := range g.original.pieces {
		kind := text(b, "type")
		if kind == "tool_use" {
			b = withField(withText(withText(b, "id", remaining[0].id), "name", remaining[0].name), "input", remaining[0].input)
			remaining = remaining[1:]
		}
		content = append(content, block{Type: kind, raw: b})
	}
	if !slices.ContainsFunc(content, func(b block) bool { return !b.isThinking() }) {
		return nil
	}
	return content
}
