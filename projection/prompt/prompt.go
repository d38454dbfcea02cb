package prompt

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A prompt is the conversation that a host sends to a model. This file selects its messages from a transcript. Say a chat has 100
// messages, and only the newest 40 fit into the limit. The prompt has these 40, after the note "[60 older messages of this
// conversation are left out.]". It keeps or omits whole groups: a [messageGroup] is one message with the results of its tool calls.
//
// A [Packing] has the limit and the options, and a [Rehydration] has the selected messages.

// ForPrompt selects the messages of a transcript as [Envelope] does for the format of a provider, but leaves their conversion
// to [export.Convert]. It also keeps the activities that can be part of a model's reply. The result shares no memory with
// the transcripts.
//
// later is nil, or the same transcript at a later time. Tool calls then get the results that they have in later. These newer
// results do not count for maxChars.
func ForPrompt(transcript, later projection.Fold, maxChars int, format EnvelopeFormat) Rehydration {
	return Packing{MaxChars: maxChars, Format: format}.ForPrompt(transcript, later)
}

// ForPrompt does the work of the function [ForPrompt].
func (p Packing) ForPrompt(transcript, later projection.Fold) Rehydration {
	return p.ForPromptWith(transcript, later, nil)
}

// ForPromptWith is ForPrompt for a host that has stored the model's original replies, which the conversion will put in. Here they
// matter only for the size: if [Packing.Weighed] is set, their reasoning counts for the limit, as far as the transcript has it.
func (p Packing) ForPromptWith(transcript, later projection.Fold, replies []export.Reply) Rehydration {
	msgs := p.withToolErrors(projection.ViewOf(transcript).History())
	groups := p.markWaitingCalls(transcript, groupsWith(msgs, activityGroup))
	if p.rolesAlternate() {
		reserveAlternationNotes(groups)
	}
	// A host sends the result to the provider as it is, so it must have the newest message.
	p.ForHost = true
	// fitPrompt chooses the groups that fit. pack counts the messages, and drops reasoning that Anthropic rejects.
	kept, r := p.pack(msgs, groups, p.fitPrompt(groups, replies))
	// r.Omitted does not count activities. If only those were dropped, no note is needed.
	if len(kept) < len(groups) && r.Omitted > 0 {
		if p.rolesAlternate() {
			kept = withOmissionNote(kept, r.Omitted)
		} else {
			kept = withSystemOmissionNote(kept, r.Omitted)
		}
	}
	if later != nil {
		// The same calls count as waiting in both, so that only a result is a change.
		laterGroups := p.markWaitingCalls(transcript, groupsOf(p.withToolErrors(projection.ViewOf(later).History())))
		kept = withLaterResults(kept, resultsOf(groups), resultsOf(laterGroups))
	}
	r.Messages = messagesOf(kept)
	return r
}

// rolesAlternate reports whether user and assistant must take turns in the prompt. A run from before that rule keeps its prompt,
// because the names of its steps depend on it.
func (p Packing) rolesAlternate() bool { return !p.OlderRun }

// PromptOptions returns the options with which [export.Convert] makes a valid prompt from the result of [Packing.ForPrompt].
func (p Packing) PromptOptions() export.Options {
	return export.Options{Alternate: p.rolesAlternate(), ChatFilesOnly: p.OlderRun}
}

// activityGroup returns the group for an activity, or nil to leave it out. Most activities are no part of the dialogue, such as a
// progress display. But one can stand for a file or an unknown item in a model's reply, and a reply can consist of nothing else.
// The group has content only for a picture.
func activityGroup(m *chat.Message) []messageGroup {
	kind := jsonbytes.Decoded(m.ActivityType)
	isPartOfReply := kind == "file" || kind == "custom"
	isFromClient := m.IsFromEnvelope() || m.Untrusted()
	if !isPartOfReply || isFromClient {
		return nil
	}
	copied := &chat.Message{ID: m.ID, Role: chat.RoleActivity}
	if url := scan.Field(m.AppendContent(nil), "url"); kind == "file" && bytes.HasPrefix(url, []byte(`"data:image`)) {
		copied.Kind = chat.ContentJSON
		copied.Text = slices.Concat([]byte(`[{"type":"image","source":{"type":"url","value":`), url, []byte(`}}]`))
	}
	return []messageGroup{{messages: []*chat.Message{copied}}}
}

// messagesOf returns the messages of all groups as JSON.
func messagesOf(groups []messageGroup) (messages []json.RawMessage) {
	for _, g := range groups {
		for _, m := range g.messages {
			messages = append(messages, m.AppendJSON(make([]byte, 0, m.Size())))
		}
	}
	return messages
}

// withToolErrors returns the messages with the originals of [Packing.ToolErrors]. It does not change those of the transcript.
func (p Packing) withToolErrors(messages []*chat.Message) []*chat.Message {
	if len(p.ToolErrors) == 0 {
		return messages
	}
	messages = slices.Clone(messages)
	for i, m := range messages {
		if m.Role != chat.RoleTool || m.Kind != chat.ContentText || string(m.Text) != event.ToolFailedText {
			continue
		}
		if original, ok := p.ToolErrors[jsonbytes.KeyOf(m.ToolCallID)]; ok {
			copied := *m
			copied.Text, copied.Hash = original[1:len(original)-1], 0
			messages[i] = &copied
		}
	}
	return messages
}
