package projection

import (
	"bytes"

	"github.com/runlog/runlog/event"
)

// IsSnapshot reports whether an event is a MESSAGES_SNAPSHOT. A joined client then needs [Joined.Snapshot] instead of
// [Joined.Event].
func IsSnapshot(raw []byte) bool {
	if !bytes.Contains(raw, []byte("MESSAGES_SNAPSHOT")) && !bytes.Contains(raw, []byte(`\u00`)) {
		return false
	}
	var f fields
	return f.parse(raw) && f.typ == event.TypeMessagesSnapshot
}

// Snapshot returns what to send to the client for a MESSAGES_SNAPSHOT. This is usually the event itself. But the client keeps
// its own order of the messages that it has. If the transcript gets another order, the client must first drop its messages.
//
// transcript must have the same runs as the one that the client joined with, and must end before this event. It gets the event.
func (j *Joined) Snapshot(raw []byte, transcript Fold) [][]byte {
	t := transcript.(*transcriptFold)
	held := t.shown()
	t.Apply(event.Record{Raw: raw})
	raw = j.names.Event(raw)
	var f fields
	if !reorders(t, held) || !f.parse(raw) {
		return j.Tell(raw)
	}
	others := without(f.raw, "messages")
	ordered := t.AppendJSON(appendName(others[:len(others)-1], "messages"))
	return append(j.Tell(t.conv.clearingSnapshot()), j.Tell(append(ordered, '}'))...)
}

// reorders reports whether a client that holds these messages would show the transcript in another order. This is the case unless
// the held messages that the transcript still has are its first ones.
func reorders(t *transcriptFold, held []*message) bool {
	shown := t.shown()
	for _, m := range held {
		if t.conv.byID[keyOf(m.id)] == nil {
			continue // the snapshot removes it
		}
		if len(shown) == 0 || keyOf(shown[0].id) != keyOf(m.id) {
			return t.conv.firstID() != ""
		}
		shown = shown[1:]
	}
	return false
}
