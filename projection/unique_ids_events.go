package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Models use the ids of messages and tool calls again, so [uniqueIDs] gives each of them a unique id. This file knows where each type
// of event has ids, and replaces them. For example, in the second call with the id "c1":
//
//	{"type":"TOOL_CALL_ARGS","toolCallId":"c1","delta":"{}"}    becomes
//	{"type":"TOOL_CALL_ARGS","toolCallId":"c1--2","delta":"{}"}
//
// It edits the bytes of the event, so all other bytes stay as they were sent.

// apply records an event, and replaces its ids by the unique ones.
func (n *uniqueIDs) apply(f *agui.Event) {
	n.addMissingIDs(f)
	if edits := n.edits(f); len(edits) > 0 {
		f.Parse(jsonbytes.Splice(f.Raw, edits))
	}
}

// edits updates n with an event, and returns the edits that make the event's ids unique.
func (n *uniqueIDs) edits(f *agui.Event) []jsonbytes.Edit {
	r := idRewriter{uniqueIDs: n, raw: f.Raw}
	switch f.Type {
	case event.TypeTextMessageContent, event.TypeTextMessageEnd:
		r.message(f, agui.FieldMessageID, chat.RoleAssistant)
	case event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		r.message(f, agui.FieldMessageID, chat.RoleReasoning)
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
		r.call(f, agui.FieldToolCallID)
		if f.Withdraws() && f.Has(agui.FieldToolCallID) {
			// Remember that the call has left the transcript, so that the folds ignore a later result for it.
			n.withdraw(callIDs, n.call(string(f.Key(agui.FieldToolCallID))))
		}
	case event.TypeTextMessageStart, event.TypeTextMessageChunk:
		r.text(f, chat.TextRole(f.Body(agui.FieldRole)))
	case event.TypeReasoningMessageStart, event.TypeReasoningMessageChunk:
		r.text(f, chat.RoleReasoning)
	case event.TypeToolCallStart, event.TypeToolCallChunk:
		r.callStart(f)
	case event.TypeToolCallResult:
		r.result(f)
	case event.TypeActivitySnapshot, event.TypeActivityDelta:
		if f.Has(agui.FieldMessageID) {
			// An activity keeps its unique id from run to run. n.activity allocates that id at the first event.
			r.set(f.Get(agui.FieldMessageID), n.activity(string(f.Key(agui.FieldMessageID))))
		}
	case event.TypeReasoningEncryptedValue:
		if string(f.Key(agui.FieldSubtype)) == "tool-call" {
			r.call(f, agui.FieldEntityID)
		} else {
			r.message(f, agui.FieldEntityID, chat.RoleReasoning)
		}
	case event.TypeSubagentStarted:
		r.call(f, agui.FieldParentToolCall)
		r.message(f, agui.FieldParentMessageID, chat.RoleAssistant)
	case event.TypeRunStarted:
		if n.ended { // the event begins the thread's next run
			n.beginRun(n.run + 1)
		}
		if scan.IsObject(f.Get(agui.FieldInput)) {
			r.list(scan.Field(f.Get(agui.FieldInput), "messages"), inInput)
			n.turn.editedTools = editedTools(f.Get(agui.FieldInput))
		}
	case event.TypeCustom:
		// The run can take messages from a queued run of its thread. They count like those of an input.
		if list := takenMessages(f); list != nil {
			r.list(list, inInput)
		}
	case event.TypeMessagesSnapshot:
		r.list(f.Get(agui.FieldMessages), inSnapshot)
	case event.TypeRunFinished:
		// The outcome names the calls for which the run waits.
		r.outcome(f)
		n.ended = true
	case event.TypeRunError:
		n.ended = true
	}
	return r.edits
}

// Where a list of messages is: the last argument of [idRewriter.list].
const inSnapshot, inInput = true, false

// idRewriter collects the changes to one event.
type idRewriter struct {
	*uniqueIDs
	raw   []byte
	edits []jsonbytes.Edit
}

// message replaces the id in idField, which refers to an existing message. If no id has been reused yet, there is nothing to do.
func (r *idRewriter) message(f *agui.Event, idField agui.Field, role chat.Role) {
	if len(r.reused) > 0 && f.Has(idField) {
		r.set(f.Get(idField), r.uniqueIDs.message(string(f.Key(idField)), role))
	}
}

// call is [idRewriter.message] for a field that refers to a tool call.
func (r *idRewriter) call(f *agui.Event, idField agui.Field) {
	if len(r.reused) > 0 && f.Has(idField) {
		r.set(f.Get(idField), r.uniqueIDs.call(string(f.Key(idField))))
	}
}

// text replaces the id of an event that starts or continues a text or reasoning message.
func (r *idRewriter) text(f *agui.Event, role chat.Role) {
	if f.Has(agui.FieldMessageID) {
		r.set(f.Get(agui.FieldMessageID), r.startText(string(f.Key(agui.FieldMessageID)), role))
	}
}

// set adds an edit that replaces value, a JSON string in the event, by id. It does nothing if they are equal.
func (r *idRewriter) set(value []byte, id string) {
	if string(jsonbytes.KeyBytes(value)) != id {
		at := r.position(value)
		r.edits = append(r.edits, jsonbytes.Edit{From: at, To: at + len(value), Text: jsonbytes.Quote(id)})
	}
}

// position returns where a value starts in its event. value must be a slice of r.raw, so their capacities differ by that index.
func (r *idRewriter) position(value []byte) int { return cap(r.raw) - cap(value) }
