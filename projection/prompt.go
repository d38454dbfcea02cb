package projection

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
)

// ForPrompt selects the messages of a transcript as [Envelope] does for the format of a provider, but leaves their conversion
// to [export.Convert]. It also keeps the activities that can be part of a model's answer. The result shares no memory with
// the transcripts.
//
// later is nil, or the same conversation at a later time. The calls get its results, and maxChars does not count those.
func ForPrompt(transcript, later Fold, maxChars int, format EnvelopeFormat) Rehydration {
	return Packing{MaxChars: maxChars, Format: format}.ForPrompt(transcript, later)
}

// ForPrompt does the work of the function [ForPrompt].
func (p Packing) ForPrompt(transcript, later Fold) Rehydration {
	return p.ForPromptWith(transcript, later, nil)
}

// ForPromptWith is ForPrompt for a prompt with [export.Options.Answers]. With [Packing.Weighed], the reasoning that the transcript
// shows of these answers counts for the limit.
func (p Packing) ForPromptWith(transcript, later Fold, answers []export.Answer) Rehydration {
	msgs := transcript.(*transcriptFold).history()
	turns := turnsWith(msgs, activityTurn)
	noteOmission := afterOmission
	if !p.OlderRun {
		noteOmission = withOmissionNote
		noteGaps(turns)
	}
	p.ForHost = true
	kept, r := p.pack(msgs, turns, p.fitPrompt(turns, answers))
	if len(kept) < len(turns) && r.Omitted > 0 {
		kept = noteOmission(kept, r.Omitted)
	}
	if later != nil {
		kept = withLaterResults(kept, resultsOf(turns), resultsOf(turnsOf(later.(*transcriptFold).history())))
	}
	r.Messages = messagesOf(kept)
	return r
}

// PromptOptions returns the options with which [export.Convert] makes a valid prompt of the result of [Packing.ForPrompt].
func (p Packing) PromptOptions() export.Options {
	return export.Options{Alternate: !p.OlderRun, ChatFilesOnly: p.OlderRun}
}

// activityTurn returns a turn for a file or an unknown item, because an answer can consist of nothing else. Only a picture has
// content.
func activityTurn(m *message) []turn {
	kind := decoded(m.activityType)
	if kind != "file" && kind != "custom" || m.envelope() || m.untrusted() {
		return nil
	}
	own := &message{id: m.id, role: roleActivity}
	if url := scan.Member(m.appendContent(nil), "url"); kind == "file" && bytes.HasPrefix(url, []byte(`"data:image`)) {
		own.kind, own.text = contentJSON, slices.Concat([]byte(`[{"type":"image","source":{"type":"url","value":`), url, []byte(`}}]`))
	}
	return []turn{{messages: []*message{own}}}
}

// resultsOf returns the results of turns by their calls.
func resultsOf(turns []turn) map[string]*message {
	results := make(map[string]*message)
	for _, t := range turns {
		for _, m := range t.messages {
			if m.role == roleTool {
				results[keyOf(m.toolCallID)] = m
			}
		}
	}
	return results
}

// withLaterResults replaces the results that have changed. If the chat has gone on since their calls, it adds a note, because
// providers reject a prompt that ends with an answer.
func withLaterResults(turns []turn, before, later map[string]*message) []turn {
	changed, endsWithAnswer := false, false
	for _, t := range turns {
		for i, m := range t.messages {
			if m.role != roleActivity && !m.meta.isTrue("providerTool") {
				endsWithAnswer = m.role == roleAssistant
			}
			if m.role != roleTool {
				continue
			}
			key := keyOf(m.toolCallID)
			if newer := later[key]; newer != nil && (!bytes.Equal(newer.text, before[key].text) || newer.errorText != before[key].errorText) {
				t.messages[i], changed = newer, true
			}
		}
	}
	if changed && endsWithAnswer {
		return append(turns, noteTurn(roleUser, "[An earlier tool call has now got its result.]"))
	}
	return turns
}

func messagesOf(turns []turn) (messages []json.RawMessage) {
	for _, t := range turns {
		for _, m := range t.messages {
			messages = append(messages, m.appendJSON(make([]byte, 0, m.size())))
		}
	}
	return messages
}
