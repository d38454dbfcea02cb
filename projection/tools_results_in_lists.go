package projection

import (
	"iter"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A call usually gets its result from a TOOL_CALL_RESULT. But the result can also be a tool message in a list of messages: in
// the input of a run, or in a snapshot. This file reads such results into the tool history, and the arguments that only a snapshot has.
//
// A result from a snapshot is provisional: a later snapshot or a TOOL_CALL_RESULT can replace it. toolCall.resulted says when a
// call got its result, and is nil while it has none.

// inputResults reads the results of tools that the frontend has executed. They arrive in the messages of a later run's input.
func (t *toolsFold) inputResults(messages []byte, now moment) {
	t.noteOtherResults(messages, "assistant")
	for c, m := range t.listedResults(messages, func(c *toolCall) bool { return c.resulted == nil }) {
		t.setResult(c, m.ID, m.AppendContent(nil), resultKindOfMessage(m), now)
		c.failed = reportsFailure(m)
	}
}

// snapshotArguments fills the empty arguments of the calls that the current run has streamed. It changes no others, so that no
// snapshot can rewrite what a tool has got.
func (t *toolsFold) snapshotArguments(f *agui.Event) {
	if !slices.ContainsFunc(t.started, (*toolCall).lacksArguments) {
		return
	}
	messages := scan.Elements(f.Get(agui.FieldMessages))
	for m, ok := messages.Next(); ok; m, ok = messages.Next() {
		if len(readListed(m).calls) == 0 {
			continue
		}
		for _, listed := range chat.ParseMessage(m).Calls {
			if c := t.byID[jsonbytes.KeyOf(listed.ID)]; c != nil && c.lacksArguments() {
				c.args, c.restarted = listed.Args, c.ended == nil // an open call can still stream its own
				t.bytes += len(c.args)
			}
		}
	}
}

func (c *toolCall) lacksArguments() bool { return c.inRun && len(c.args) == 0 }

// snapshotResults reads the results in a MESSAGES_SNAPSHOT. Some servers report results only in this way.
func (t *toolsFold) snapshotResults(f *agui.Event, now moment) {
	t.noteOtherResults(f.Get(agui.FieldMessages), "user")
	for c, m := range t.listedResults(f.Get(agui.FieldMessages), func(c *toolCall) bool { return c.resulted == nil || c.provisional }) {
		content := m.AppendContent(nil)
		if c.provisional && string(content) == c.result && reportsFailure(m) == c.failed {
			continue // the snapshot only repeats it
		}
		t.setResult(c, m.ID, content, resultKindOfMessage(m), now)
		// The call counts as ended at the snapshot's timestamp.
		c.provisional, c.failed, c.endStamp = true, reportsFailure(m), stampOf(f)
	}
}

// listedResults returns the first result in a list of messages for each call that is wanted. A result from an envelope does not
// count. An envelope is the shortened transcript that a new run gets, so it only repeats what the log has.
func (t *toolsFold) listedResults(messages []byte, wanted func(*toolCall) bool) iter.Seq2[*toolCall, *chat.Message] {
	return func(yield func(*toolCall, *chat.Message) bool) {
		var seen map[*toolCall]bool
		list := scan.Elements(messages)
		// t.list has the calls of the history. Without calls, no message needs to be read.
		for v, ok := list.Next(); ok && len(t.list) > 0; v, ok = list.Next() {
			id := scan.Field(v, "toolCallId")
			if !scan.IsString(id) {
				continue
			}
			c := t.byID[string(jsonbytes.KeyBytes(id))]
			if c == nil || seen[c] || !wanted(c) {
				continue
			}
			if m := chat.ParseMessage(v); m.Role == chat.RoleTool && !m.IsFromEnvelope() {
				put(&seen, c, true)
				if !yield(c, m) {
					return
				}
			}
		}
	}
}

// reportsFailure reports whether a tool message says that its call has failed: by a mark in its metadata, or by a text in
// AG-UI's error field. errorText is a JSON string with its quotes.
func reportsFailure(m *chat.Message) bool {
	return m.Meta.Set && event.MarksFailure(m.Meta.AppendJSON(nil)) || len(m.ErrorText) > len(`""`)
}
