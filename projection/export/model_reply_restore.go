package export

import (
	"encoding/json"
	"slices"
)

// A transcript shows a model's reply as several messages, and lacks what only that model understands, such as signatures. This file
// replaces those messages by the original reply from the step record, a [Reply]. That is "restoring".
//
// For example, a transcript has a reasoning message, the text "Let me look", and a message with the call c1. Each is a [messageGroup],
// and c1 with its result is an [exchange]. The original has three "pieces" in the provider's format: signed thinking, the text and
// the call. The three groups become one, which has the pieces and the exchange.

// originalReply is a reply that replaces its messages. A built-in tool is one that the provider defines, such as a web search.
type originalReply struct {
	pieces          []json.RawMessage // the reply as the model has sent it
	calls           []json.RawMessage // the function calls in pieces, one for each exchange of the reply's group
	builtIn         []exchange        // the calls of built-in tools, from the transcript
	asFunctionCalls []exchange        // those of builtIn whose piece was dropped. They are exported as function calls
	outputs         []json.RawMessage // for OpenAI's Responses: the results of the built-in tools that the program runs
	activities      []messageGroup    // the reply's activity messages, such as pictures, whose content is not in pieces
}

// restore replaces the groups of each reply with one group that has the original.
func (f formatSpec) restore(groups []messageGroup, replies []Reply) []messageGroup {
	if len(replies) == 0 {
		return groups
	}
	restored := replaceGroups(groups, f.replacements(groups, replies))
	f.restoreIDs(restored)
	if f.complete != nil { // the format adapts the replies to the rest of the prompt, and can drop pieces and activities
		f.complete(restored)
	}
	// What a reply's pieces lack gets groups of its own, before and after the reply.
	out := make([]messageGroup, 0, len(groups)+len(replies))
	for _, g := range restored {
		if g.original == nil {
			out = append(out, g)
			continue
		}
		droppedCalls := messageGroup{message: g.message, exchanges: g.original.asFunctionCalls}
		out = append(out, droppedCalls, g)
		out = append(out, g.original.activities...)
	}
	return out
}

// replaceGroups puts each replacement where the first of its groups was. It drops the others, and the reasoning before them,
// because the original has its own.
func replaceGroups(groups []messageGroup, replacements []*messageGroup) []messageGroup {
	out, added := make([]messageGroup, 0, len(groups)), map[*messageGroup]bool{}
	for i, whole := range replacements {
		if whole == nil {
			out = append(out, groups[i])
			continue
		}
		for len(out) > 0 && out[len(out)-1].role == "reasoning" {
			out = out[:len(out)-1]
		}
		if !added[whole] {
			out, added[whole] = append(out, *whole), true
		}
	}
	return out
}

// replacements returns, for each group, the merged group of the restored reply to which it belongs, or nil. All groups of one reply get
// the same pointer.
func (f formatSpec) replacements(groups []messageGroup, replies []Reply) []*messageGroup {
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
		ofReply := make([]messageGroup, len(at))
		for n, i := range at {
			ofReply[n] = groups[i]
		}
		whole := f.merge(ofReply, slices.Clone(pieces[id]))
		for _, i := range at {
			all[i] = whole
		}
	}
	return all
}

// merge joins the groups of one reply into one group with the original's pieces. It returns nil if the transcript has another
// text or another number of function calls than the original. A MESSAGES_SNAPSHOT or a size limit has then changed the reply, and
// the original would bring back what was removed. Edits of reasoning, activities and built-in tools go unnoticed.
//
// The transcript has the built-in tools of Chat Completions, such as Groq's executed_tools, as ordinary calls. So a reply with
// these is never restored.
func (f formatSpec) merge(groups []messageGroup, pieces []json.RawMessage) *messageGroup {
	reply := &originalReply{pieces: pieces}
	whole := &messageGroup{role: "assistant", original: reply}
	var transcriptText, originalText []byte
	for _, g := range groups {
		if g.role == "activity" {
			reply.activities = append(reply.activities, g)
			continue
		}
		transcriptText = appendText(transcriptText, textBody(g.content))
		for _, e := range g.exchanges {
			if e.providerID != "" { // only the call of a built-in tool has one
				reply.builtIn = append(reply.builtIn, e)
			} else {
				whole.exchanges = append(whole.exchanges, e)
			}
		}
	}
	for _, piece := range pieces {
		// visible returns what a transcript shows of a piece: its text and its function calls.
		content, calls := f.visible(piece)
		originalText, reply.calls = appendText(originalText, content), append(reply.calls, calls...)
	}
	if len(pieces) == 0 || len(reply.calls) != len(whole.exchanges) || !looksSame(transcriptText, originalText) {
		return nil
	}
	return whole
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

// originals returns the restored replies among the groups.
func originals(groups []messageGroup) (all []*originalReply) {
	for _, g := range groups {
		if g.original != nil {
			all = append(all, g.original)
		}
	}
	return all
}
