package export

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

func anthropicPieces(value []byte) []json.RawMessage {
	all := objects(value, "body", "content")
	for _, frame := range objects(value, "frames") {
		all = append(all, objects(frame, "message", "content")...) // there is some if code at the provider calls a tool
		if start := member(frame, "content_block"); scan.IsObject(start) {
			all = append(all, withDeltas(start, objects(frame, "deltas")))
		}
	}
	return slices.DeleteFunc(all, func(b json.RawMessage) bool {
		return text(b, "type") == "text" && strings.TrimSpace(text(b, "text")) == ""
	})
}

// continuedMembers has the deltas that continue a text, each with the member that has it.
var continuedMembers = map[string]string{"text_delta": "text", "thinking_delta": "thinking", "input_json_delta": "partial_json"}

// maxDeltaMembers is how many members of one block its deltas can set. Each of them costs a copy of the block.
const maxDeltaMembers = 32

// withDeltas returns a block of a stream as an answer without a stream has it.
func withDeltas(b json.RawMessage, deltas []json.RawMessage) json.RawMessage {
	continued, set, citations := map[string][]byte{}, map[string][]byte{}, objects(b, "citations")
	for _, d := range deltas {
		if name, ok := continuedMembers[text(d, "type")]; ok {
			continued[name] = append(continued[name], body(d, name)...)
			continue
		}
		members := scan.Members(d)
		for name, v, ok := members.Next(); ok; name, v, ok = members.Next() {
			if string(name) == "citation" {
				citations = append(citations, v)
			} else if string(name) != "type" && !scan.IsNull(v) && len(set) < maxDeltaMembers {
				set[string(name)] = v
			}
		}
	}
	for name, more := range continued {
		if name != "partial_json" {
			set[name] = quoted(slices.Concat(body(b, name), more))
		} else if arguments := text(quoted(more)); json.Valid([]byte(arguments)) {
			set["input"] = input(arguments)
		}
	}
	if len(citations) > 0 {
		set["citations"] = array(citations...)
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		b = with(b, name, set[name])
	}
	return b
}

func anthropicShown(b json.RawMessage) ([]byte, []json.RawMessage) {
	if text(b, "type") == "tool_use" {
		return nil, []json.RawMessage{b}
	}
	return body(b, "text"), nil
}

// completeAnthropic removes what refers to something that the prompt lacks. A run can end before the answer with the result
// of a provider's tool, and a citation can be of a document that only one request had.
func completeAnthropic(turns []turn) {
	called, answered, pages := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, own := range originals(turns) {
		for _, b := range own.pieces {
			called[text(b, "id")] = true
			if id := text(b, "tool_use_id"); id != "" && called[id] {
				answered[id] = true
				for _, page := range objects(b, "content") {
					pages[text(page, "url")] = true
				}
			}
		}
	}
	delete(pages, "")
	isOpen := func(id string) bool { return id != "" && !answered[id] }
	for _, own := range originals(turns) {
		own.pieces = slices.DeleteFunc(own.pieces, func(b json.RawMessage) bool {
			kind := text(b, "type")
			return kind != "tool_use" && (strings.HasSuffix(kind, "_tool_use") && !answered[text(b, "id")] || isOpen(text(b, "tool_use_id")))
		})
		for i, b := range own.pieces {
			if isOpen(text(b, "caller", "tool_id")) {
				b = without(b, "caller")
			}
			if slices.ContainsFunc(objects(b, "citations"), func(c json.RawMessage) bool { return !pages[text(c, "url")] }) {
				b = without(b, "citations")
			}
			own.pieces[i] = b
		}
	}
}

// anthropicAnswer returns the blocks of a restored turn.
func anthropicAnswer(t turn) (content []block) {
	left := t.exchanges
	for _, b := range t.own.pieces {
		kind := text(b, "type")
		if kind == "tool_use" {
			b = with(withText(withText(b, "id", left[0].id), "name", left[0].name), "input", left[0].input)
			left = left[1:]
		}
		content = append(content, block{Type: kind, raw: b})
	}
	if !slices.ContainsFunc(content, func(b block) bool { return !b.isThinking() }) {
		return nil
	}
	return content
}
