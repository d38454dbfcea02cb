package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A user can send a message while a run is still open. The message becomes a run that is queued in the thread, and such runs are
// the open run's inbox. If the open run takes their messages, a CUSTOM event brings them into its transcript. This file writes
// and reads that event.

// Within these limits, taken messages are also written as TEXT_MESSAGE_* events, for clients that ignore the CUSTOM event.
const (
	maxTakenTexts     = 20
	maxTakenTextBytes = 64 << 10
)

// takenMessages returns the messages that an event brings from a queued run, or nil; see [event.TakenEventName]. They count
// like those of an input.
func takenMessages(f *agui.Event) []byte {
	if string(f.Key(agui.FieldName)) != event.TakenEventName || !scan.IsObject(f.Get(agui.FieldValue)) {
		return nil
	}
	if list := scan.Field(f.Get(agui.FieldValue), "messages"); scan.IsArray(list) {
		return list
	}
	return nil
}

// Take returns the events that bring the new messages of a queued run's input into a conversation, and adds these messages
// to transcript. transcript must come from [New] with KindTranscript.
//
// The last event has the whole messages. Standard AG-UI clients ignore it. So plain texts of the user come as text events
// before it.
func Take(transcript Fold, run event.RunID, input []byte) (events [][]byte) {
	t := transcript.(*transcriptFold)
	// Apply the input to the transcript, which skips the messages that it has already. The new ones are those after its old tail.
	last := t.conv.tail
	if list := scan.Field(input, "messages"); scan.IsArray(list) {
		t.Apply(event.Record{Raw: takenEvent(run, list)})
	}
	first := t.conv.head
	if last != nil {
		first = last.next
	}
	var added []*chat.Message
	for e := first; e != nil; e = e.next {
		added = append(added, e.msg)
	}
	return append(takenAsText(added), takenEvent(run, chat.AppendMessages(nil, added)))
}

func takenEvent(run event.RunID, messages []byte) []byte {
	b := append([]byte(`{"type":"CUSTOM","name":"`+event.TakenEventName+`","value":{"runId":`), jsonbytes.Quote(string(run))...)
	return append(append(jsonbytes.AppendFieldName(b, "messages"), messages...), "}}"...)
}

// takenAsText returns events that write the messages, or none if such events cannot write all of them exactly.
func takenAsText(messages []*chat.Message) (events [][]byte) {
	size := 0
	for i, m := range messages {
		// Text events can write only a user message with an id and a plain text, without further fields. m.id is a JSON string,
		// so an empty id consists of two quotes.
		plain := m.Role == chat.RoleUser && m.Kind == chat.ContentText && len(m.Text) > 0 && len(m.ID) > len(`""`) && m.Encrypted == "" && m.Subagent == ""
		if size += m.Size(); !plain || i == maxTakenTexts || size > maxTakenTextBytes {
			return nil
		}
		start := jsonbytes.AppendField([]byte(`{"type":"TEXT_MESSAGE_START"`), "messageId", m.ID)
		start = jsonbytes.AppendField(jsonbytes.AppendField(start, "role", `"user"`), "name", m.Name)
		start = jsonbytes.AppendField(start, "metadata", string(scan.Field(m.AppendJSON(nil), "metadata")))
		content := jsonbytes.AppendField(jsonbytes.AppendField([]byte(`{"type":"TEXT_MESSAGE_CONTENT"`), "messageId", m.ID), "delta", jsonbytes.WithQuotes(m.Text))
		end := jsonbytes.AppendField([]byte(`{"type":"TEXT_MESSAGE_END"`), "messageId", m.ID)
		events = append(events, append(start, '}'), append(content, '}'), append(end, '}'))
	}
	// A flaw is a field that an AG-UI client would reject.
	for _, raw := range events {
		if e, err := event.ParseEvent(raw); err != nil || e.Header.Flaw != "" {
			return nil
		}
	}
	return events
}
