package projection

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
)

// A prompt is the conversation that a host sends to a model. This file selects its messages from a transcript: it shortens the
// conversation to a size limit, and adds a note if messages are left out. It keeps or omits whole groups. A [messageGroup] is one
// message, followed by the results of its tool calls.
//
// This is the same work as for an [Envelope], which packs a conversation for a new run. So it uses the same types: a [Packing]
// has the limit and the options, and a [Rehydration] is the result. An activity is a message of AG-UI that is no part of the
// dialogue, such as a progress display.

// ForPrompt selects the messages of a transcript as [Envelope] does for the format of a provider, but leaves their conversion
// to [export.Convert]. It also keeps the activities that can be part of a model's reply. The result shares no memory with
// the transcripts.
//
// later is nil, or the same transcript at a later time. Tool calls then get the results that they have in later. These newer
// results do not count for maxChars.
func ForPrompt(transcript, later Fold, maxChars int, format EnvelopeFormat) Rehydration {
	return Packing{MaxChars: maxChars, Format: format}.ForPrompt(transcript, later)
}

// ForPrompt does the work of the function [ForPrompt].
func (p Packing) ForPrompt(transcript, later Fold) Rehydration {
	return p.ForPromptWith(transcript, later, nil)
}

// ForPromptWith is ForPrompt for a host that has stored the model's replies in the provider's own format. The conversion later
// puts these replies in place of the messages that show them: see [export.Options.Answers]. Here they matter only for the size.
// If [Packing.Weighed] is set, their reasoning counts for the limit, as far as the transcript has it.
func (p Packing) ForPromptWith(transcript, later Fold, replies []export.Answer) Rehydration {
	msgs := transcript.(*transcriptFold).history()
	// Group the messages. activityGroup decides which activities are kept.
	groups := groupsWith(msgs, activityGroup)
	addOmissionNote := withSystemOmissionNote
	// In an OlderRun, which began before event.LevelLifetimes, the note is a system message and the roles need not alternate.
	// Such a run must keep its prompt, because the names of its steps depend on it. In a newer run, user and assistant take
	// turns: the note gets a role that fits, and room is reserved for the placeholders of missing replies.
	if !p.OlderRun {
		addOmissionNote = withOmissionNote
		reserveAlternationNotes(groups)
	}
	// A host sends the result to the provider as it is, so it must have the newest message.
	p.ForHost = true
	kept, r := p.pack(msgs, groups, p.fitPrompt(groups, replies))
	// r.Omitted does not count activities. If only those were dropped, no note is needed.
	if len(kept) < len(groups) && r.Omitted > 0 {
		kept = addOmissionNote(kept, r.Omitted)
	}
	if later != nil {
		kept = withLaterResults(kept, resultsOf(groups), resultsOf(groupsOf(later.(*transcriptFold).history())))
	}
	r.Messages = messagesOf(kept)
	return r
}

// PromptOptions returns the options with which [export.Convert] makes a valid prompt from the result of [Packing.ForPrompt].
// An OlderRun keeps its former prompt: its roles need not alternate, and it gets only the files that Chat Completions takes.
func (p Packing) PromptOptions() export.Options {
	return export.Options{Alternate: !p.OlderRun, ChatFilesOnly: p.OlderRun}
}

// activityGroup returns a group for an activity that stands for a file or an unknown item in a model's reply, and nil for other
// activities. Such an activity must be kept, because a reply can consist of nothing else. The group has content only for a picture.
func activityGroup(m *message) []messageGroup {
	kind := decoded(m.activityType)
	// Leave out other kinds of activity, and untrusted ones. Also leave out one that came from an envelope, which a client has
	// sent back as the input of a run.
	if kind != "file" && kind != "custom" || m.isFromEnvelope() || m.untrusted() {
		return nil
	}
	copied := &message{id: m.id, role: roleActivity}
	if url := scan.Member(m.appendContent(nil), "url"); kind == "file" && bytes.HasPrefix(url, []byte(`"data:image`)) {
		copied.kind, copied.text = contentJSON, slices.Concat([]byte(`[{"type":"image","source":{"type":"url","value":`), url, []byte(`}}]`))
	}
	return []messageGroup{{messages: []*message{copied}}}
}

// resultsOf returns the tool results in groups, by the id of their tool call.
func resultsOf(groups []messageGroup) map[string]*message {
	results := make(map[string]*message)
	for _, g := range groups {
		for _, m := range g.messages {
			if m.role == roleTool {
				results[keyOf(m.toolCallID)] = m
			}
		}
	}
	return results
}

// withLaterResults replaces each tool result that differs between before and later. Both maps come from [resultsOf]. If a result
// has changed and the conversation ends with a reply, it appends a user message that says so, because providers reject a prompt
// that ends with a reply.
func withLaterResults(groups []messageGroup, before, later map[string]*message) []messageGroup {
	changed, endsWithReply := false, false
	for _, g := range groups {
		for i, m := range g.messages {
			// The result of a tool that the provider runs itself (providerTool), such as a web search, is part of the reply.
			if m.role != roleActivity && !m.meta.isTrue("providerTool") {
				endsWithReply = m.role == roleAssistant
			}
			if m.role != roleTool {
				continue
			}
			key := keyOf(m.toolCallID)
			if newer := later[key]; newer != nil && (!bytes.Equal(newer.text, before[key].text) || newer.errorText != before[key].errorText) {
				g.messages[i], changed = newer, true
			}
		}
	}
	if changed && endsWithReply {
		return append(groups, noteGroup(roleUser, "[An earlier tool call has now got its result.]"))
	}
	return groups
}

// messagesOf returns the messages of all groups as JSON.
func messagesOf(groups []messageGroup) (messages []json.RawMessage) {
	for _, g := range groups {
		for _, m := range g.messages {
			messages = append(messages, m.appendJSON(make([]byte, 0, m.size())))
		}
	}
	return messages
}
