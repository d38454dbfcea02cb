package projection

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/event"
)

// Withdraws reports whether an event withdraws a message or a call. A host withdraws what a step has left unfinished, before that
// step runs again. A joined client then needs [Joined.Withdrawal] instead of [Joined.Event].
func Withdraws(raw []byte) bool {
	// Most events need no parsing. But JSON can also spell the key with escapes such as \u0077.
	if !bytes.Contains(raw, []byte("withdrawn")) && !bytes.Contains(raw, []byte(`\u00`)) {
		return false
	}
	var f eventFields
	return f.parse(raw) && f.withdraws()
}

// withdrawnActivity is the type of the activity that briefly replaces withdrawn reasoning: see [transcriptFold.replaceReasoning].
const withdrawnActivity = `"` + event.WithdrawnKey + `"`

// Withdrawal returns what to send to the client for an event that withdraws a message or a call: the event, and directly
// after it a MESSAGES_SNAPSHOT. AG-UI has no other way to remove something. transcript must have the same runs as the one
// that the client joined with, and must end with this event.
func (j *Joined) Withdrawal(raw []byte, transcript Fold) (out [][]byte) {
	t := transcript.(*transcriptFold)
	raw = j.names.Event(raw)
	snapshot := t.AppendJSON([]byte(`{"type":"MESSAGES_SNAPSHOT","messages":`))
	out = append(j.Tell(raw), j.Tell(append(snapshot, '}'))...)
	// If the snapshot could not remove a reasoning message, turn that message into an activity. Then send the snapshot again, with
	// metadata that makes the client drop activities of this type.
	if activity := t.replaceReasoning(raw); activity != nil {
		const dropsActivity = `,"metadata":{"@ag-ui/client":{"authoritativeActivityTypes":[` + withdrawnActivity + `]}}}`
		out = slices.Concat(out, j.Tell(activity), j.Tell(slices.Concat(snapshot, []byte(dropsActivity))))
	}
	for _, chunk := range t.reopenChunkStreams() { // a snapshot ends all chunk streams
		out = append(out, j.Tell(chunk)...)
	}
	return out
}

// replaceReasoning works around a rule of the client: it keeps all its reasoning if a snapshot has none. So a snapshot cannot
// remove the only reasoning message, but it can remove an activity. If end withdraws such a message, replaceReasoning returns
// an event that turns it into an activity. Otherwise it returns nil.
func (t *transcriptFold) replaceReasoning(end []byte) []byte {
	var f eventFields
	if !f.parse(end) || f.typ != event.TypeReasoningMessageEnd || !f.has(fMessageID) || t.conv.byID[string(f.key(fMessageID))] != nil {
		return nil
	}
	for e := t.conv.head; e != nil; e = e.next {
		if e.msg.role == roleReasoning {
			return nil
		}
	}
	b := appendField([]byte(`{"type":"ACTIVITY_SNAPSHOT"`), "messageId", string(f.get(fMessageID)))
	return append(b, `,"activityType":`+withdrawnActivity+`,"content":{}}`...)
}
