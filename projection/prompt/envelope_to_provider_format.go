package prompt

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// providerWriter writes an envelope, which is a thread's shortened conversation, as the messages of a model provider's API. It also
// measures how long a message is in that format. The result is a [Rehydration]: a conversation that is packed for a new run.
//
// As AG-UI messages, an envelope has [chat.EnvelopeMark] in the metadata of each message. A provider's messages have no metadata, so
// they lack this mark.
type providerWriter EnvelopeFormat

// ForProvider converts all messages of a transcript to the format of a provider. It differs from
// [Envelope] only in that it has no limit.
func ForProvider(messages []json.RawMessage, format EnvelopeFormat) Rehydration {
	msgs := make([]*chat.Message, len(messages))
	for i, raw := range messages {
		msgs[i] = chat.ParseMessage(raw)
	}
	return providerWriter(format).convert(groupsOf(msgs), export.Options{})
}

func (w providerWriter) convert(groups []messageGroup, o export.Options) Rehydration {
	p := export.Convert(messagesOf(groups), export.Format(w), o)
	return Rehydration{System: p.System, Messages: p.Messages}
}

// chars returns how many characters a group (a message with its tool results) adds to a conversation. It converts two dummy messages
// with and without the group between them, and takes the difference. The user message before the group keeps the conversion from
// adding an opening message. The reply after the group makes reasoning at the group's end count.
func (w providerWriter) chars(g messageGroup) int {
	if EnvelopeFormat(w) != EnvelopeAnthropic {
		w = providerWriter(EnvelopeOpenAI) // the other formats count as it does
	}
	var around []messageGroup
	for _, r := range []chat.Role{chat.RoleUser, chat.RoleAssistant} {
		around = append(around, messageGroup{messages: []*chat.Message{{Role: r, Kind: chat.ContentText, Text: []byte(".")}}})
	}
	// noteChars is the room for the notes that a prompt adds after the group.
	return w.measure(around[0], g, around[1]) - w.measure(around...) + providerSlack + g.noteChars
}

// providerSlack is the size of an empty message. The conversion can merge a group into a dummy message, and the difference then
// lacks the JSON of the group's own message.
const providerSlack = len(`{"role":"assistant","content":[]},`)

// measure converts the groups, and returns the number of characters in the result.
func (w providerWriter) measure(groups ...messageGroup) int {
	r := w.convert(groups, export.Options{})
	n := utf8.RuneCountInString(jsonbytes.Quote(r.System))
	for _, m := range r.Messages {
		n += export.Chars(m) + 1
	}
	return n
}

// write puts the groups into r. The formats AG-UI and text begin with a message that explains the envelope to the model. This
// format has none, because its last message can be the user's new one. It has only a note if older messages are missing.
func (w providerWriter) write(r *Rehydration, groups []messageGroup, shortened bool, o export.Options) {
	if shortened {
		groups = withSystemOmissionNote(groups, r.Omitted)
	}
	converted := w.convert(groups, o)
	r.System, r.Messages = converted.System, converted.Messages
}
