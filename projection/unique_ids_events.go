package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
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
func (n *uniqueIDs) apply(f *eventFields) {
	n.addMissingIDs(f)
	if edits := n.edits(f); len(edits) > 0 {
		f.parse(jsonbytes.Splice(f.raw, edits))
	}
}

// edits updates n with an event, and returns the edits that make the event's ids unique.
func (n *uniqueIDs) edits(f *eventFields) []jsonbytes.Edit {
	r := idRewriter{uniqueIDs: n, raw: f.raw}
	switch f.typ {
	case event.TypeTextMessageContent, event.TypeTextMessageEnd:
		r.message(f, fMessageID, chat.RoleAssistant)
	case event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		r.message(f, fMessageID, chat.RoleReasoning)
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
		r.call(f, fToolCallID)
		if f.withdraws() && f.has(fToolCallID) {
			// Remember that the call has left the transcript, so that the folds ignore a later result for it.
			n.withdraw(callIDs, n.call(string(f.key(fToolCallID))))
		}
	case event.TypeTextMessageStart, event.TypeTextMessageChunk:
		r.text(f, chat.TextRole(f.body(fRole)))
	case event.TypeReasoningMessageStart, event.TypeReasoningMessageChunk:
		r.text(f, chat.RoleReasoning)
	case event.TypeToolCallStart, event.TypeToolCallChunk:
		r.callStart(f)
	case event.TypeToolCallResult:
		r.result(f)
	case event.TypeActivitySnapshot, event.TypeActivityDelta:
		if f.has(fMessageID) {
			// An activity keeps its unique id from run to run. n.activity allocates that id at the first event.
			r.set(f.get(fMessageID), n.activity(string(f.key(fMessageID))))
		}
	case event.TypeReasoningEncryptedValue:
		if string(f.key(fSubtype)) == "tool-call" {
			r.call(f, fEntityID)
		} else {
			r.message(f, fEntityID, chat.RoleReasoning)
		}
	case event.TypeSubagentStarted:
		r.call(f, fParentToolCall)
		r.message(f, fParentMessageID, chat.RoleAssistant)
	case event.TypeRunStarted:
		if n.ended { // the event begins the thread's next run
			n.beginRun(n.run + 1)
		}
		if scan.IsObject(f.get(fInput)) {
			r.list(scan.Field(f.get(fInput), "messages"), inInput)
			n.turn.editedTools = editedTools(f.get(fInput))
		}
	case event.TypeCustom:
		// The run can take messages from a queued run of its thread. They count like those of an input.
		if list := f.takenMessages(); list != nil {
			r.list(list, inInput)
		}
	case event.TypeMessagesSnapshot:
		r.list(f.get(fMessages), inSnapshot)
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
func (r *idRewriter) message(f *eventFields, idField field, role chat.Role) {
	if len(r.reused) > 0 && f.has(idField) {
		r.set(f.get(idField), r.uniqueIDs.message(string(f.key(idField)), role))
	}
}

// call is [idRewriter.message] for a field that refers to a tool call.
func (r *idRewriter) call(f *eventFields, idField field) {
	if len(r.reused) > 0 && f.has(idField) {
		r.set(f.get(idField), r.uniqueIDs.call(string(f.key(idField))))
	}
}

// text replaces the id of an event that starts or continues a text or reasoning message.
func (r *idRewriter) text(f *eventFields, role chat.Role) {
	if f.has(fMessageID) {
		r.set(f.get(fMessageID), r.startText(string(f.key(fMessageID)), role))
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
