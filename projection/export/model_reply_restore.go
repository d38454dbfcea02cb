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
// A group is a message with its tool calls, and an exchange is one call with its result. The "pieces" of a reply are its objects
// in the provider's format, such as content blocks. A built-in tool is one that the provider defines, such as a web search.
// An activity is a message of AG-UI with the role "activity", such as a generated picture. Chat Completions and Responses are two
// APIs of OpenAI.

// originalReply is a reply that replaces its messages. The exchanges of its group are its function calls, in their order.
//
// If somebody has edited only the reasoning, the activities or the built-in tools of a reply, the original is restored all the
// same.
//
// A reply of Chat Completions with built-in tools, as in Groq's executed_tools, is not restored. The export has these tools as
// ordinary calls with results.
type originalReply struct {
	pieces          []json.RawMessage // the reply as the model has sent it
	calls           []json.RawMessage // the function calls in pieces
	builtIn         []exchange        // the calls of built-in tools, from the transcript
	asFunctionCalls []exchange        // those of builtIn whose piece was dropped. They are exported as function calls
	outputs         []json.RawMessage // for Responses: the results of the built-in tools that the program runs
	activities      []messageGroup    // the reply's activity messages whose content is not in pieces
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
	// The format can adapt the restored replies to the rest of the prompt. This can drop pieces and activities.
	if f.complete != nil {
		f.complete(merged)
	}
	for _, g := range merged {
		if g.original == nil {
			out = append(out, g)
			continue
		}
		// A restored reply becomes, in this order: a group with the built-in tools that are exported as function calls, the reply
		// itself, and its activities.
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

// merge joins the groups of one reply into one group with the original's pieces. It returns nil if the transcript has another
// text or another number of function calls than the original. A MESSAGES_SNAPSHOT or a size limit has then changed the reply, and
// the original would bring back what was removed.
func (f formatSpec) merge(groups []messageGroup, pieces []json.RawMessage) *messageGroup {
	reply := &originalReply{pieces: pieces}
	whole := &messageGroup{message: message{role: "assistant"}, original: reply}
	var transcriptText, originalText []byte
	for _, g := range groups {
		if g.role == "activity" {
			reply.activities = append(reply.activities, g)
			continue
		}
		transcriptText = appendText(transcriptText, textBody(g.content))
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
		originalText, reply.calls = appendText(originalText, content), append(reply.calls, calls...)
	}
	if len(pieces) == 0 || len(reply.calls) != len(whole.exchanges) || !looksSame(transcriptText, originalText) {
		return nil
	}
	return whole
}

// textBody returns a content as the body of one JSON string, which is what stands between its quotes. The content is a string or
// a list of parts.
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

// withoutSpaces decodes the body of a string, and drops its white space and replacement characters. Pieces with only white space
// can be left out of an original reply, so white space must not count as an edit.
func withoutSpaces(body []byte) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, text(quoted(body)))
}

// restoreIDs changes the calls of the restored replies in place: each gets back the id that its provider gave it. A call keeps
// the transcript's id if the provider's id is empty, or if an earlier call uses it.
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
	// A call without arguments can have a blank string, for which the exchange has {}. Such a string stays as it is.
	isBlank := arguments == "" && stringBody(function, "arguments") != nil && string(e.input) == "{}"
	if !isBlank && arguments != string(e.input) {
		function = withText(function, "arguments", string(e.input))
	}
	return withText(function, "name", e.name)
}

// repairCustom is like repair for a "custom" tool of OpenAI, which takes free text instead of JSON arguments. The input of an
// exchange is always an object, so a text is wrapped there as {"value": text}. That text replaces the call's input.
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
