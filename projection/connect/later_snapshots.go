package connect

import (
	"bytes"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// An AG-UI client that joins a run in the middle gets the messages so far, and then the later events, which [Joined] converts
// for it. This file converts one kind of these later events: a MESSAGES_SNAPSHOT, with which the agent replaces all messages.

// IsSnapshot reports whether an event is a MESSAGES_SNAPSHOT. A joined client then needs [Joined.Snapshot] instead of
// [Joined.Event].
func IsSnapshot(raw []byte) bool {
	// Most events need no parsing. But JSON can also spell the type with escapes such as \u004d.
	if !bytes.Contains(raw, []byte("MESSAGES_SNAPSHOT")) && !bytes.Contains(raw, []byte(`\u00`)) {
		return false
	}
	var f agui.Event
	return f.Parse(raw) && f.Type == event.TypeMessagesSnapshot
}

// Snapshot returns what to send to the client for a MESSAGES_SNAPSHOT. This is usually the event itself. But the client keeps
// its own order of the messages that it has. If the transcript gets another order, the client must first drop its messages.
//
// transcript must have the same runs as the one that the client joined with, and must end before this event. Snapshot applies
// the event to it.
func (j *Joined) Snapshot(raw []byte, transcript projection.Fold) [][]byte {
	t := projection.ViewOf(transcript)
	clientMessages, unnamedBefore := t.VisibleMessages(), t.UnnamedInLists()
	hadActivity := hasActivity(t) // the snapshot can replace it by another message with its id
	transcript.Apply(event.Record{Raw: raw})
	// Give the event the ids that the client knows. Tell then returns the events to send for it.
	raw = j.names.Event(raw)
	var f agui.Event
	lacksIDs := t.UnnamedInLists() > unnamedBefore // the client would not get such messages
	if !lacksIDs && !reorders(t, clientMessages) || !f.Parse(raw) {
		return j.Tell(raw)
	}
	// The client gets two snapshots: one that makes it drop its messages, and then the event with the transcript's messages in
	// their order.
	others := jsonbytes.WithoutFields(f.Raw, "messages")
	// Open the object again by cutting its closing brace, and add the transcript as "messages".
	ordered := t.AppendJSON(jsonbytes.AppendFieldName(others[:len(others)-1], "messages"))
	clearing := clearingSnapshot(t, hadActivity || hasActivity(t))
	return append(j.Tell(clearing), j.Tell(append(ordered, '}'))...)
}

// reorders reports whether a client with these messages would show the transcript in another order. The order is the same only
// if those of its messages that the transcript still has are the transcript's first ones.
func reorders(t projection.TranscriptView, clientMessages []*chat.Message) bool {
	visible := t.VisibleMessages()
	for _, m := range clientMessages {
		if !t.HasMessage(jsonbytes.KeyOf(m.ID)) {
			continue // the snapshot removes it
		}
		if len(visible) == 0 || jsonbytes.KeyOf(visible[0].ID) != jsonbytes.KeyOf(m.ID) {
			// The snapshot that clears a client needs the id of the transcript's first message. Without one, the client cannot be
			// cleared, so the difference does not count.
			return firstID(t) != ""
		}
		visible = visible[1:]
	}
	return false
}
