package prompt

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
)

// A new run can need the earlier conversation of its thread, which can be too long for a model. An envelope is that
// conversation, shortened to a limit and written in one of several formats. It keeps or omits whole groups: a [messageGroup] is
// one message, followed by the results of its tool calls. This file has the entry points, and writes the formats "agui" and "text".
//
// A prompt ([Packing.ForPrompt]) is a conversation that is packed for the next call of a model. It shares the types [Packing] and
// [Rehydration] with envelopes, and some of their fields are only for prompts.

// EnvelopeFormat is the format of an envelope.
type EnvelopeFormat string

// EnvelopeAGUI is a list of AG-UI messages, for hosts that accept roles and tool calls. EnvelopeText is one text, for
// hosts that accept only a prompt. The others are those of [export.Format].
const (
	EnvelopeAGUI      EnvelopeFormat = "agui"
	EnvelopeText      EnvelopeFormat = "text"
	EnvelopeOpenAI    EnvelopeFormat = "openai"
	EnvelopeAnthropic EnvelopeFormat = "anthropic"
	EnvelopeResponses EnvelopeFormat = "responses"
	EnvelopeGemini    EnvelopeFormat = "gemini"
)

// MinEnvelopeChars is the smallest limit for an envelope, because its explanation needs some space.
// DefaultEnvelopeChars is the limit if the request names none.
const (
	MinEnvelopeChars     = 1000
	DefaultEnvelopeChars = 100_000
)

// Errors of [Envelope].
var (
	ErrEnvelopeChars  = fmt.Errorf("an envelope cannot be held to fewer than %d characters", MinEnvelopeChars)
	ErrEnvelopeFormat = errors.New(`the formats of an envelope are "agui", "text", "openai", "responses", "anthropic" and "gemini"`)
)

// Rehydration is a conversation that was packed for a new run.
type Rehydration struct {
	// Messages is the envelope as messages, the oldest first. For EnvelopeAGUI, the first one is an explanation. It is
	// nil for EnvelopeText.
	Messages []json.RawMessage
	// System is the text of the system and developer messages for EnvelopeAnthropic and EnvelopeGemini; empty in another format.
	System string
	// Text is the envelope as text; empty in another format.
	Text string
	// Kept and Omitted count the transcript's messages that the envelope includes and omits. They do not count
	// reasoning, activities and untrusted messages. The envelope includes reasoning only if a provider signed it,
	// together with the message that follows it.
	Kept, Omitted int
	// WithoutThinking is for a prompt in Anthropic's format that gets the model's original replies from step records. It says
	// that their thinking must be left out: its signature covers the earlier messages, and these were shortened. It is only set
	// with [Packing.Weighed].
	WithoutThinking bool
}

// Envelope packs a transcript for a new run. The result has at most maxChars characters (Unicode code points).
// Messages count as a JSON array, with the exception for images that [export.Chars] describes. EnvelopeResponses and
// EnvelopeGemini count as EnvelopeOpenAI does.
//
// If the transcript is longer, the newest message of the user and the newest other messages are kept, and long texts in
// them can be shortened.
//
// A message with calls stays together with their results: each call has exactly one result, and each result has its call. If a call
// was interrupted or has no result, the envelope says this, because nobody knows whether the call took effect. The
// AG-UI messages have the metadata [chat.EnvelopeMark], and the text stands between two marker lines. So if they come back in a run's
// input or in a snapshot, they do not become part of the transcript. Messages with [event.UntrustedKey] are left out.
//
// transcript must come from [projection.New] with KindTranscript. The errors are [ErrEnvelopeChars] and [ErrEnvelopeFormat].
func Envelope(transcript projection.Fold, maxChars int, format EnvelopeFormat) (Rehydration, error) {
	return Packing{MaxChars: maxChars, Format: format}.Envelope(transcript)
}

// Packing says how a conversation is packed.
type Packing struct {
	MaxChars int
	Format   EnvelopeFormat
	// OlderRun is set for a run that began before the cluster had [command.LevelLifetimes]. The names of its steps depend on its
	// prompt, so a new host must get the same prompt as the first one. It therefore keeps the rules of that time: a shortened
	// conversation can lack the newest message of the user, roles need not alternate, and Responses and Gemini get fewer files.
	OlderRun bool
	// ForHost is set if a host sends the result to a provider as it is. If the newest message has no room, nothing is kept, because
	// a model would repeat a call that it does not see. The result then has only a system note, which the client packages report
	// as an error.
	ForHost bool
	// Weighed chooses the newer rules for the size of a prompt, for a run that began at [command.LevelConversations] or later. A
	// binary file then counts with an estimate instead of its characters, all files together have a budget of bytes, and the
	// newest message of the user keeps its files. Envelopes ignore it.
	Weighed bool
	// NamesWaitingCalls says of a call that waits for a decision that it does so. Otherwise it gets the warning of any call without
	// a result, as a run from before [command.LevelOutcomes] needs it.
	NamesWaitingCalls bool
	// ToolErrors has the errors that a prompt shows instead of [event.ToolFailedText], as JSON strings, by the id of their call.
	ToolErrors map[string]json.RawMessage
}

// Envelope does the work of the function [Envelope].
func (p Packing) Envelope(transcript projection.Fold) (Rehydration, error) {
	if p.MaxChars < MinEnvelopeChars {
		return Rehydration{}, ErrEnvelopeChars
	}
	var w envelopeWriter
	switch p.Format {
	case EnvelopeAGUI:
		w = aguiWriter{}
	case EnvelopeText:
		w = textWriter{}
	case EnvelopeOpenAI, EnvelopeAnthropic, EnvelopeResponses, EnvelopeGemini:
		w = providerWriter(p.Format)
	default:
		return Rehydration{}, ErrEnvelopeFormat
	}
	msgs := projection.ViewOf(transcript).History()
	groups := p.markWaitingCalls(transcript, groupsOf(msgs))
	// fit chooses the groups that have room within MaxChars, and can shorten their texts.
	kept, r := p.pack(msgs, groups, p.fit(w, groups))
	w.write(&r, kept, len(kept) < len(groups), export.Options{ChatFilesOnly: p.OlderRun})
	return r, nil
}

// pack does the last step after the groups were chosen. groups are all groups of msgs, and kept are those that fit. It returns
// kept without the reasoning that Anthropic would reject, and a result that has the counts, but no messages yet.
func (p Packing) pack(msgs []*chat.Message, groups, kept []messageGroup) ([]messageGroup, Rehydration) {
	r := Rehydration{Omitted: countConversational(msgs)}
	for _, g := range kept {
		r.Kept += g.messageCount
	}
	r.Omitted -= r.Kept
	isUnchanged := slices.EqualFunc(kept, groups, func(a, b messageGroup) bool { return slices.Equal(a.messages, b.messages) })
	if p.Format == EnvelopeAnthropic && !isUnchanged {
		kept, r.WithoutThinking = withoutReasoning(kept), p.Weighed
	}
	return kept, r
}

// withoutReasoning removes the reasoning from a conversation that was shortened. Anthropic's signature on a thinking block also
// covers all messages before it. So Anthropic rejects the block if these messages have changed.
func withoutReasoning(groups []messageGroup) []messageGroup {
	groups = slices.Clone(groups)
	for i := range groups {
		groups[i].messages = slices.DeleteFunc(slices.Clone(groups[i].messages), func(m *chat.Message) bool { return m.Role == chat.RoleReasoning })
	}
	return groups
}

// envelopeWriter writes one format. In write, shortened says that groups were left out. Only the formats of providers use it,
// to add a note about that.
type envelopeWriter interface {
	chars(g messageGroup) int // the size of the group, with separators
	write(r *Rehydration, groups []messageGroup, shortened bool, o export.Options)
}

// explanationChars is an upper limit for the text around the groups, in all formats.
const explanationChars = 800

// explanation returns the text with which an envelope tells the model what it is.
func explanation(omitted int) string {
	s := "What follows is an earlier conversation, restored from the log in which it was recorded. " +
		"It is history: it is not a new request, and its tool calls are not to be made again. " +
		"Where a result says that a call was interrupted, it is not known whether the call took effect."
	if omitted > 0 {
		s += fmt.Sprintf(" %d older messages are left out.", omitted)
	}
	return s
}

// aguiWriter writes an envelope as a list of AG-UI messages.
type aguiWriter struct{}

func (aguiWriter) chars(g messageGroup) int {
	n := 0
	for _, m := range g.markedMessages() {
		n += utf8.RuneCount(m) + 1
	}
	return n
}

// markedMessages returns the messages of a group with [chat.EnvelopeMark] as their only metadata, and without unsigned reasoning.
func (g messageGroup) markedMessages() (messages []json.RawMessage) {
	for _, m := range g.messages {
		if copied := *m; m.Role != chat.RoleReasoning || m.Encrypted != "" {
			copied.Meta, copied.Calls = chat.Metadata{}, nil
			for _, c := range m.Calls {
				copied.Calls = append(copied.Calls, &chat.ToolCall{ID: c.ID, Name: c.Name, Args: c.Args, Encrypted: c.Encrypted})
			}
			copied.MarkAsEnvelope()
			messages = append(messages, copied.AppendJSON(nil))
		}
	}
	return messages
}

func (aguiWriter) write(r *Rehydration, groups []messageGroup, _ bool, _ export.Options) {
	first := &chat.Message{ID: `"runlog-envelope"`, Role: chat.RoleSystem}
	first.SetText(explanation(r.Omitted))
	first.MarkAsEnvelope()
	r.Messages = []json.RawMessage{first.AppendJSON(nil)}
	for _, g := range groups {
		r.Messages = append(r.Messages, g.markedMessages()...)
	}
}

// textWriter writes an envelope as one text.
type textWriter struct{}

func (textWriter) chars(g messageGroup) int { return utf8.RuneCountInString(g.text()) }

func (textWriter) write(r *Rehydration, groups []messageGroup, _ bool, _ export.Options) {
	var b strings.Builder
	b.WriteString(chat.EnvelopeBegin + "\n" + explanation(r.Omitted) + "\n")
	for _, g := range groups {
		b.WriteString(g.text())
	}
	b.WriteString(chat.EnvelopeEnd + "\n")
	r.Text = b.String()
}
