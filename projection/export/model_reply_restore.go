package export

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
)

// original is an answer that replaces its messages. The exchanges of its turn are its calls of functions, in their order.
//
// Edits of only reasoning, activities or built-in tools have no effect on it. A reply of Chat Completions with built-in
// tools, as in Groq's executed_tools, is not restored. The export has these tools as calls with results.
type original struct {
	pieces     []json.RawMessage
	calls      []json.RawMessage
	builtIn    []exchange        // the calls of the provider's tools
	lost       []exchange        // those of builtIn that pieces cannot have. They become calls of functions
	outputs    []json.RawMessage // for Responses: the results of the built-in tools that the program runs
	activities []turn            // those that pieces does not cover
}

// restore replaces the turns of each answer with one that has the original.
func (f form) restore(turns []turn, answers []Answer) []turn {
	if len(answers) == 0 {
		return turns
	}
	merged, out := make([]turn, 0, len(turns)), make([]turn, 0, len(turns)+len(answers))
	replacements, placed := f.replacements(turns, answers), map[*turn]bool{}
	for i, whole := range replacements {
		if whole == nil {
			merged = append(merged, turns[i])
			continue
		}
		for len(merged) > 0 && merged[len(merged)-1].role == "reasoning" {
			merged = merged[:len(merged)-1]
		}
		if !placed[whole] {
			merged, placed[whole] = append(merged, *whole), true
		}
	}
	f.restoreIDs(merged)
	if f.complete != nil {
		f.complete(merged)
	}
	for _, t := range merged {
		if t.own == nil {
			out = append(out, t)
			continue
		}
		out = append(append(out, turn{message: t.message, exchanges: t.own.lost}, t), t.own.activities...)
	}
	return out
}

// replacements returns for each turn the one that has its whole answer, or nil.
func (f form) replacements(turns []turn, answers []Answer) []*turn {
	pieces, places := make(map[string][]json.RawMessage, len(answers)), make(map[string][]int, len(answers))
	for _, a := range answers {
		pieces[a.MessageID] = a.pieces
	}
	for i, t := range turns {
		for _, id := range t.answerIDs() {
			if _, ok := pieces[id]; ok {
				places[id] = append(places[id], i)
				break
			}
		}
	}
	all := make([]*turn, len(turns))
	for id, at := range places {
		shown := make([]turn, len(at))
		for n, i := range at {
			shown[n] = turns[i]
		}
		whole := f.merge(shown, slices.Clone(pieces[id]))
		for _, i := range at {
			all[i] = whole
		}
	}
	return all
}

// merge joins the turns of one answer. It returns nil if a snapshot or a limit has changed their text, or has removed a call.
// The original would bring back what was removed.
func (f form) merge(turns []turn, pieces []json.RawMessage) *turn {
	own := &original{pieces: pieces}
	whole := &turn{message: message{role: "assistant"}, own: own}
	var shown, sent []byte
	for _, t := range turns {
		if t.role == "activity" {
			own.activities = append(own.activities, t)
			continue
		}
		shown = join(shown, textBody(t.content))
		for _, e := range t.exchanges {
			if e.providerID != "" {
				own.builtIn = append(own.builtIn, e)
			} else {
				whole.exchanges = append(whole.exchanges, e)
			}
		}
	}
	for _, piece := range pieces {
		said, calls := f.shown(piece)
		sent, own.calls = join(sent, said), append(own.calls, calls...)
	}
	if len(pieces) == 0 || len(own.calls) != len(whole.exchanges) || !looksSame(shown, sent) {
		return nil
	}
	return whole
}

// textBody returns a content as the body of one JSON string. The content is a string or a list of parts.
func textBody(content []byte) (joined []byte) {
	for _, p := range objects(content) {
		joined = append(append(joined, body(p, "text")...), body(p, "refusal")...)
	}
	return join(joined, body(content))
}

// join appends b to a. Most answers have one text, which it does not copy.
func join(a, b []byte) []byte {
	if len(a) == 0 {
		return slices.Clip(b)
	}
	return append(a, b...)
}

func looksSame(a, b []byte) bool { return bytes.Equal(a, b) || visible(a) == visible(b) }

// visible decodes the body of a string, without its white space. Blank pieces are not kept.
func visible(body []byte) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, text(quoted(body)))
}

// restoreIDs gives the calls of the answers the ids of their provider, as far as these are unique.
func (f form) restoreIDs(turns []turn) {
	used := map[string]bool{"": true}
	for _, t := range turns {
		for i := range t.exchanges {
			e := &t.exchanges[i]
			if t.own != nil {
				if id := text(t.own.calls[i], f.callID); !used[id] {
					e.id = id
				}
			}
			used[e.id] = true
		}
	}
}

// repair gives one of OpenAI's calls the name and the arguments of the exchange. A model can write some that its provider
// rejects in a prompt.
func (e exchange) repair(function []byte) json.RawMessage {
	arguments := strings.TrimSpace(text(function, "arguments"))
	isBlank := arguments == "" && body(function, "arguments") != nil && string(e.input) == "{}"
	if !isBlank && arguments != string(e.input) {
		function = withText(function, "arguments", string(e.input))
	}
	return withText(function, "name", e.name)
}

// repairCustom gives the call of a tool that takes free text the text of the exchange.
func (e exchange) repairCustom(call []byte) json.RawMessage {
	if body(e.input, "value") == nil || text(e.input, "value") == text(call, "input") {
		return call
	}
	return with(call, "input", member(e.input, "value"))
}

func originals(turns []turn) (all []*original) {
	for _, t := range turns {
		if t.own != nil {
			all = append(all, t.own)
		}
	}
	return all
}
