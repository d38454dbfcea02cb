package export

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
)

// A transcript shows a model's reply as several messages, and lacks what only that model understands, such as signatures. This file
// replaces those messages by the original reply from the step record, an [Answer], unless they were edited since. That is "restoring".
//
// A group is a message with its tool calls, and an exchange is one call with its result. The "pieces" of a reply are its objects in the
// provider's format, such as content blocks. A built-in tool is one that the provider defines, such as a web search.

// originalReply is a reply that replaces its messages. The exchanges of its group are its function calls, in their order.
//
// Edits of only reasoning, activities or built-in tools have no effect on it. A reply of Chat Completions with built-in
// tools, as in Groq's executed_tools, is not restored. The export has these tools as calls with results.
type originalReply struct {
	pieces          []json.RawMessage // see [formatSpec]
	calls           []json.RawMessage // the function calls in pieces
	builtIn         []exchange        // the calls of the provider's tools
	asFunctionCalls []exchange        // those of builtIn that pieces cannot have. They become calls of functions
	outputs         []json.RawMessage // for Responses: the results of the built-in tools that the program runs
	activities      []messageGroup    // those that pieces does not cover
}

// restore replaces the groups of each reply with one group that has the original.
func (f formatSpec) restore(groups []messageGroup, replies []Answer) []messageGroup {
	if len(replies) == 0 {
		return groups
	}
	merged, out := make([]messageGroup, 0, len(groups)), make([]messageGroup, 0, len(groups)+len(replies))
	replacements, added := f.replacements(groups, replies), map[*messageGroup]bool{}
	for i, whole := range replacements {
		if whole == nil {
			merged = append(merged, groups[i])
			continue
		}
		for len(merged) > 0 && merged[len(merged)-1].role == "reasoning" { // the original has its own reasoning
			merged = merged[:len(merged)-1]
		}
		if !added[whole] {
			merged, added[whole] = append(merged, *whole), true
		}
	}
	f.restoreIDs(merged)
	if f.complete != nil {
		f.complete(merged)
	}
	for _, g := range merged {
		if g.original == nil {
			out = append(out, g)
			continue
		}
		out = append(append(out, messageGroup{message: g.message, exchanges: g.original.asFunctionCalls}, g), g.original.activities...)
	}
	return out
}

// replacements returns, for each group, the merged group of the restored reply to which it belongs, or nil. All groups of one reply get
// the same pointer.
func (f formatSpec) replacements(groups []messageGroup, replies []Answer) []*messageGroup {
	pieces, indexes := make(map[string][]json.RawMessage, len(replies)), make(map[string][]int, len(replies))
	for _, a := range replies {
		pieces[a.MessageID] = a.pieces
	}
	for i, g := range groups {
		for _, id := range g.replyIDs() {
			if _, ok := pieces[id]; ok {
				indexes[id] = append(indexes[id], i)
				break
			}
		}
	}
	all := make([]*messageGroup, len(groups))
	for id, at := range indexes {
		visible := make([]messageGroup, len(at))
		for n, i := range at {
			visible[n] = groups[i]
		}
		whole := f.merge(visible, slices.Clone(pieces[id]))
		for _, i := range at {
			all[i] = whole
		}
	}
	return all
}

// merge joins the groups of one reply into one group with the original's pieces. It returns nil if a snapshot or a size limit has changed
// their text or removed a tool call, because the original would bring back what was removed.
func (f formatSpec) merge(groups []messageGroup, pieces []json.RawMessage) *messageGroup {
	reply := &originalReply{pieces: pieces}
	whole := &messageGroup{message: message{role: "assistant"}, original: reply}
	var visible, sent []byte
	for _, g := range groups {
		if g.role == "activity" {
			reply.activities = append(reply.activities, g)
			continue
		}
		visible = appendText(visible, textBody(g.content))
		for _, e := range g.exchanges {
			if e.providerID != "" {
				reply.builtIn = append(reply.builtIn, e)
			} else {
				whole.exchanges = append(whole.exchanges, e)
			}
		}
	}
	for _, piece := range pieces {
		content, calls := f.visible(piece)
		sent, reply.calls = appendText(sent, content), append(reply.calls, calls...)
	}
	if len(pieces) == 0 || len(reply.calls) != len(whole.exchanges) || !looksSame(visible, sent) {
		return nil
	}
	return whole
}

// textBody returns a content as the body of one JSON string. The content is a string or a list of parts.
func textBody(content []byte) (joined []byte) {
	for _, p := range objects(content) {
		joined = append(append(joined, stringBody(p, "text")...), stringBody(p, "refusal")...)
	}
	return appendText(joined, stringBody(content))
}

// appendText appends b to a. Most replies have one text, which it does not copy.
func appendText(a, b []byte) []byte {
	if len(a) == 0 {
		return slices.Clip(b)
	}
	return append(a, b...)
}

// looksSame reports whether the bodies of two JSON strings differ only in white space and in replacement characters.
func looksSame(a, b []byte) bool { return bytes.Equal(a, b) || withoutSpaces(a) == withoutSpaces(b) }

// withoutSpaces decodes the body of a string, without its white space. A reply loses its blank pieces, so these must not count.
func withoutSpaces(body []byte) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, text(quoted(body)))
}

// restoreIDs gives the calls of the replies the ids of their provider, as far as these are unique.
func (f formatSpec) restoreIDs(groups []messageGroup) {
	used := map[string]bool{"": true}
	for _, g := range groups {
		for i := range g.exchanges {
			e := &g.exchanges[i]
			if g.original != nil {
				if id := text(g.original.calls[i], f.callID); !used[id] {
					e.id = id
				}
			}
			used[e.id] = true
		}
	}
}

// repair overwrites the name and the arguments in one of OpenAI's function calls with the cleaned ones of the exchange. A model can write
// names and arguments that its own provider rejects in a prompt.
func (e exchange) repair(function []byte) json.RawMessage {
	arguments := strings.TrimSpace(text(function, "arguments"))
	isBlank := arguments == "" && stringBody(function, "arguments") != nil && string(e.input) == "{}"
	if !isBlank && arguments != string(e.input) {
		function = withText(function, "arguments", string(e.input))
	}
	return withText(function, "name", e.name)
}

// repairCustom gives the call of a tool that takes free text the text of the exchange.
func (e exchange) repairCustom(call []byte) json.RawMessage {
	if stringBody(e.input, "value") == nil || text(e.input, "value") == text(call, "input") {
		return call
	}
	return withField(call, "input", field(e.input, "value"))
}

// originals returns the restored replies among the groups.
func originals(groups []messageGroup) (all []*originalReply) {
	for _, g := range groups {
		if g.original != nil {
			all = append(all, g.original)
		}
	}
	return all
}
