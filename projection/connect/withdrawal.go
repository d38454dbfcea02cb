package connect

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A step can stop in the middle of a message or a tool call. Before the step runs again, its host "withdraws" the unfinished
// part: it writes an END event with a mark in its metadata, and transcripts drop the message or the call. This file makes a live
// AG-UI client drop it, too. [Joined] converts the events for such a client, which has joined a run after its start.

// Withdraws reports whether an event withdraws a message or a call. For such an event, call [Joined.Withdrawal] instead of
// [Joined.Event].
func Withdraws(raw []byte) bool {
	// Most events need no parsing. But JSON can also spell the key with escapes such as \u0077.
	if !bytes.Contains(raw, []byte("withdrawn")) && !bytes.Contains(raw, []byte(`\u00`)) {
		return false
	}
	var f agui.Event
	return f.Parse(raw) && f.Withdraws()
}

// withdrawnActivity is the type of the activity that briefly replaces withdrawn reasoning: see [replaceReasoning].
const withdrawnActivity = `"` + event.WithdrawnKey + `"`

// Withdrawal returns what to send to the client for an event that withdraws a message or a call: the event, and directly
// after it a MESSAGES_SNAPSHOT. AG-UI has no other way to remove something. transcript must have the same runs as the one
// that the client joined with, and must end with this event.
func (j *Joined) Withdrawal(raw []byte, transcript projection.Fold) (out [][]byte) {
	t := projection.ViewOf(transcript)
	// Give the event the ids that the client knows. Tell then returns the events to send, corrected so that the client accepts
	// them.
	raw = j.names.Event(raw)
	snapshot := t.AppendJSON([]byte(`{"type":"MESSAGES_SNAPSHOT","messages":`))
	out = append(j.Tell(raw), j.Tell(append(snapshot, '}'))...)
	// If the snapshot could not remove a reasoning message, turn that message into an activity. Then send the snapshot again, with
	// metadata that makes the client drop activities of this type.
	if activity := replaceReasoning(t, raw); activity != nil {
		const dropsActivity = `,"metadata":{"@ag-ui/client":{"authoritativeActivityTypes":[` + withdrawnActivity + `]}}}`
		out = slices.Concat(out, j.Tell(activity), j.Tell(slices.Concat(snapshot, []byte(dropsActivity))))
	}
	for _, chunk := range reopenChunkStreams(t) { // a snapshot ends all chunk streams
		out = append(out, j.Tell(chunk)...)
	}
	return out
}

// replaceReasoning works around a rule of the client: it keeps all its reasoning if a snapshot has none. So a snapshot cannot
// remove the only reasoning message, but it can remove an activity. If end withdraws such a message, replaceReasoning returns
// an event that turns it into an activity. Otherwise it returns nil.
func replaceReasoning(t projection.TranscriptView, end []byte) []byte {
	var f agui.Event
	// Only the end of a reasoning message counts, and only if the transcript no longer has that message.
	if !f.Parse(end) || f.Type != event.TypeReasoningMessageEnd || !f.Has(agui.FieldMessageID) || t.HasMessage(string(f.Key(agui.FieldMessageID))) {
		return nil
	}
	// If other reasoning is left, the snapshot has it, and so removes the withdrawn message by itself.
	for m := range t.Messages() {
		if m.Role == chat.RoleReasoning {
			return nil
		}
	}
	b := jsonbytes.AppendField([]byte(`{"type":"ACTIVITY_SNAPSHOT"`), "messageId", string(f.Get(agui.FieldMessageID)))
	return append(b, `,"activityType":`+withdrawnActivity+`,"content":{}}`...)
}
