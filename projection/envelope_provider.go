package projection

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/runlog/runlog/projection/export"
)

// providerWriter writes an envelope as the messages of a model provider's API. These messages cannot have [envelopeMark].
type providerWriter EnvelopeFormat

// ForProvider converts all messages of a transcript to the format of a provider. It differs from
// [Envelope] only in that it has no limit.
func ForProvider(messages []json.RawMessage, format EnvelopeFormat) Rehydration {
	msgs := make([]*message, len(messages))
	for i, raw := range messages {
		msgs[i] = parseMessage(raw)
	}
	return providerWriter(format).convert(groupsOf(msgs), export.Options{})
}

func (w providerWriter) convert(groups []messageGroup, o export.Options) Rehydration {
	p := export.Convert(messagesOf(groups), export.Format(w), o)
	return Rehydration{System: p.System, Messages: p.Messages}
}

// chars returns the size of the group between other groups. It measures it after a user message, so that the conversion adds no
// opening note, and before a reply, so that reasoning at its end is counted.
func (w providerWriter) chars(g messageGroup) int {
	if EnvelopeFormat(w) != EnvelopeAnthropic {
		w = providerWriter(EnvelopeOpenAI) // the other formats count as it does
	}
	var around []messageGroup
	for _, r := range []role{roleUser, roleAssistant} {
		around = append(around, messageGroup{messages: []*message{{role: r, kind: contentText, text: []byte(".")}}})
	}
	return w.measure(around[0], g, around[1]) - w.measure(around...) + providerSlack + g.noteChars
}

// providerSlack is room for the message around a group, if the group was joined with its neighbour when it was measured.
const providerSlack = len(`{"role":"assistant","content":[]},`)

func (w providerWriter) measure(groups ...messageGroup) int {
	r := w.convert(groups, export.Options{})
	n := utf8.RuneCountInString(quote(r.System))
	for _, m := range r.Messages {
		n += export.Chars(m) + 1
	}
	return n
}

// write adds no explanation, because the last message can be the user's new one. It adds only a note if older messages are missing.
func (w providerWriter) write(r *Rehydration, groups []messageGroup, shortened bool, o export.Options) {
	if shortened {
		groups = withSystemOmissionNote(groups, r.Omitted)
	}
	converted := w.convert(groups, o)
	r.System, r.Messages = converted.System, converted.Messages
}
