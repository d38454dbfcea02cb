package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// When a step is cut off and runs again, an END event withdraws the text or call that it has left unfinished. This file removes
// what was withdrawn from the transcript and the tool history, and records its id so that no input brings it back.
//
// Withdrawn text loses its position. When the step runs again, it writes its text at the end of the transcript. So that text then
// follows the texts of the step's finished inner steps, which were not withdrawn.
//
// Agents can use an id twice, so all ids here are the unique ones that [uniqueIDs] has assigned. A snapshot is a
// MESSAGES_SNAPSHOT event. The key of a message or call is made from its id by jsonbytes.KeyOf. The field bytes of each fold is its
// estimated size, which every removal must lower.

// withdraw records that the message or call with this unique id was withdrawn.
func (n *uniqueIDs) withdraw(space idSpace, uniqueID string) {
	put(&n.withdrawn, hashID(space, uniqueID), true)
}

// isWithdrawn reports whether the message or call with this unique id was withdrawn. A call that has started again, or
// that a snapshot has brought back, is not withdrawn any more.
func (n *uniqueIDs) isWithdrawn(space idSpace, uniqueID string) bool {
	return len(n.withdrawn) > 0 && n.withdrawn[hashID(space, uniqueID)]
}

// ignoresResult reports whether an event with unique ids is a result that the folds must ignore: that of a withdrawn call, or the
// mark "interrupted" for a call whose real result is in a snapshot. The cluster writes such results when it ends the run. Either
// would make the history unusable for models.
func (n *uniqueIDs) ignoresResult(f *agui.Event) bool {
	return f.Type == event.TypeToolCallResult && n.isWithdrawn(callIDs, string(f.Key(agui.FieldToolCallID))) || n.interruptsCompletedCall(f)
}

// restoreCall records that the call with this unique id is in the conversation. It reports whether it was withdrawn.
func (n *uniqueIDs) restoreCall(uniqueID string) bool {
	wasWithdrawn := n.isWithdrawn(callIDs, uniqueID)
	if wasWithdrawn {
		delete(n.withdrawn, hashID(callIDs, uniqueID))
	}
	return wasWithdrawn
}

// withdrawText removes a text or reasoning message. If the message has calls, only its text is removed, because the calls
// have their own END events.
func (t *transcriptFold) withdrawText(key string) {
	// beforeEdit clears the cached hash of the message. It returns the entry, or nil if there is none.
	e := t.conv.byID[key].beforeEdit()
	if e == nil || e.msg.IsResultOrActivity() {
		return // a result or an activity is not text
	}
	m := e.msg
	recordWithdrawnText(m, &t.ids)
	if len(m.Calls) == 0 {
		t.removeMessage(e)
		return
	}
	t.bytes -= m.Size()
	m.Kind, m.Text, m.Encrypted, m.Meta = chat.ContentNone, nil, "", chat.Metadata{}
	t.bytes += m.Size()
}

// withdrawCall removes a call and its results. It also removes the call's message if nothing else is in it.
func (t *transcriptFold) withdrawCall(key string) {
	// streaming has the calls whose arguments are still being sent.
	delete(t.streaming, key)
	ref, ok := t.conv.calls[key]
	if !ok {
		return
	}
	m := ref.owner.beforeEdit().msg
	t.bytes -= ref.call.Size()
	t.bytes -= t.conv.removeCall(ref)
	// Remove the message if it has neither calls nor content. But it stays while its text is still being written: as an open span
	// (after a START event), or as an open stream of CHUNK events.
	text := agui.SpanKey{Kind: agui.SpanText, ID: jsonbytes.KeyOf(m.ID)}
	if !m.HasCalls && m.Kind == chat.ContentNone && t.spans.Open[text] == nil && t.chunks.WithSpan(text) == nil {
		t.removeMessage(t.conv.entryOf(m))
	}
}

func (t *transcriptFold) removeMessage(e *entry) {
	t.ids.withdraw(messageIDs, jsonbytes.KeyOf(e.msg.ID))
	t.bytes -= t.conv.remove(e)
}

// wasWithdrawn reports whether a message of a run's input was withdrawn, or is the result of a withdrawn call. A client that
// followed the plain events still has such messages, and sends them back.
func (t *transcriptFold) wasWithdrawn(m *chat.Message) bool {
	return t.ids.isWithdrawn(messageIDs, jsonbytes.KeyOf(m.ID)) || m.Role == chat.RoleTool && t.ids.isWithdrawn(callIDs, jsonbytes.KeyOf(m.ToolCallID))
}

// withdraw removes a call from the history.
func (t *toolsFold) withdraw(key string) {
	c := t.byID[key]
	if c == nil {
		return
	}
	delete(t.byID, key)
	// list has all calls, and started those of the current run.
	t.list, t.started = deleteLast(t.list, c), deleteLast(t.started, c)
	t.bytes -= c.size()
}

// deleteLast deletes the last element that equals v. What is withdrawn is usually near the end.
func deleteLast[T comparable](list []T, v T) []T {
	for i, have := range slices.Backward(list) {
		if have == v {
			return slices.Delete(list, i, i+1)
		}
	}
	return list
}

// interruptsCompletedCall reports whether an event marks a tool call as interrupted, although the newest snapshot already has
// the call's real result (turn.completed). The cluster writes such an event when it ends a run, because its rules read no
// snapshots. The ids in f must be unique already.
func (n *uniqueIDs) interruptsCompletedCall(f *agui.Event) bool {
	if f.Type != event.TypeToolCallResult || len(n.turn.completed) == 0 {
		return false
	}
	hasRealResult := n.turn.completed[hashID(callIDs, string(f.Key(agui.FieldToolCallID)))]
	return hasRealResult && string(scan.Field(f.Get(agui.FieldMetadata), "interrupted")) == "true"
}
