package projection

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Models use the ids of messages and tool calls again, so [uniqueIDs] gives each of them a unique id. This file knows where each type
// of event has ids, and replaces them by the unique ones. It edits the bytes of the event, so all other bytes stay as they were sent.
//
// A call's "owner" is the message that holds it. That is the parent message that its event names, or else a message that is
// created only for the call, with the call's id. Such a message has the flag ofCall. A call is "withdrawn" if its TOOL_CALL_END
// says that it leaves the conversation.

// edit replaces the bytes [from:to] of an event by text.
type edit struct {
	from, to int
	text     string
}

// idRewriter collects the changes to one event.
type idRewriter struct {
	*uniqueIDs
	raw   []byte
	edits []edit
}

// apply records an event, and replaces its ids by the unique ones.
func (n *uniqueIDs) apply(f *eventFields) {
	n.thinking.convert(f) // THINKING_* events become REASONING_* events with ids
	if edits := n.edits(f); len(edits) > 0 {
		f.parse(splice(f.raw, edits))
	}
}

// edits updates n with an event, and returns the edits that make the event's ids unique.
func (n *uniqueIDs) edits(f *eventFields) []edit {
	r := idRewriter{uniqueIDs: n, raw: f.raw}
	switch f.typ {
	case event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		r.message(f, fMessageID)
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
		r.call(f, fToolCallID)
		if f.withdraws() && f.has(fToolCallID) {
			n.withdraw(callIDs, n.call(string(f.key(fToolCallID))))
		}
	case event.TypeTextMessageStart, event.TypeTextMessageChunk, event.TypeReasoningMessageStart, event.TypeReasoningMessageChunk:
		r.text(f)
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
			r.message(f, fEntityID)
		}
	case event.TypeSubagentStarted:
		r.call(f, fParentToolCall)
		r.message(f, fParentMessageID)
	case event.TypeRunStarted:
		// A RUN_STARTED after a terminal event begins the thread's next run. n.run is the number of the run in its thread.
		if n.ended {
			n.beginRun(n.run + 1)
		}
		if scan.IsObject(f.get(fInput)) {
			// The last argument of list says whether the messages are a snapshot.
			r.list(scan.Member(f.get(fInput), "messages"), false)
		}
	case event.TypeCustom:
		// The run can take messages from a queued run of its thread. They count like those of an input.
		if list := f.takenMessages(); list != nil {
			r.list(list, false)
		}
	case event.TypeMessagesSnapshot:
		r.list(f.get(fMessages), true)
	case event.TypeRunFinished:
		r.outcome(f)
		n.ended = true
	case event.TypeRunError:
		n.ended = true
	}
	return r.edits
}

// splice returns raw after the edits.
func splice(raw []byte, edits []edit) []byte {
	slices.SortFunc(edits, func(a, b edit) int { return a.from - b.from })
	size := len(raw)
	for _, e := range edits {
		size += len(e.text)
	}
	out, at := make([]byte, 0, size), 0
	for _, e := range edits {
		out = append(append(out, raw[at:e.from]...), e.text...)
		at = e.to
	}
	return append(out, raw[at:]...)
}

// position returns where a value starts in its event. value must be a slice of r.raw, so their capacities differ by that index.
func (r *idRewriter) position(value []byte) int { return cap(r.raw) - cap(value) }

// set adds an edit that replaces value, a JSON string in the event, by id. It does nothing if they are equal.
func (r *idRewriter) set(value []byte, id string) {
	if string(keyBytes(value)) != id {
		at := r.position(value)
		r.edits = append(r.edits, edit{at, at + len(value), quote(id)})
	}
}

// message replaces the id in idField, which refers to an existing message. If no id has been reused yet, there is nothing to do.
func (r *idRewriter) message(f *eventFields, idField field) {
	if len(r.reused) > 0 && f.has(idField) {
		r.set(f.get(idField), r.uniqueIDs.message(string(f.key(idField))))
	}
}

// call is [idRewriter.message] for a field that refers to a tool call.
func (r *idRewriter) call(f *eventFields, idField field) {
	if len(r.reused) > 0 && f.has(idField) {
		r.set(f.get(idField), r.uniqueIDs.call(string(f.key(idField))))
	}
}

// text replaces the id of an event that starts or continues a text or reasoning message.
func (r *idRewriter) text(f *eventFields) {
	if !f.has(fMessageID) {
		return
	}
	if m := r.messages[string(f.key(fMessageID))]; m != nil { // true for most chunks
		m.ofCall = false // the message has text now, so it is more than the owner of a call
		r.set(f.get(fMessageID), m.uniqueID)
		return
	}
	assistant := (f.typ == event.TypeTextMessageStart || f.typ == event.TypeTextMessageChunk) &&
		(!f.has(fRole) || textRole(f.body(fRole)) == roleAssistant)
	r.set(f.get(fMessageID), r.addMessage(string(f.key(fMessageID)), assistant))
}

// callStart replaces the ids of a call and of its parent message, in an event that starts or continues the call.
func (r *idRewriter) callStart(f *eventFields) {
	if !f.has(fToolCallID) {
		return
	}
	id, parent := string(f.key(fToolCallID)), ""
	if f.has(fParentMessageID) {
		parent = string(f.key(fParentMessageID))
	}
	c := r.startedCall(f, id)
	if r.restoreCall(c.uniqueID) {
		// The call had been withdrawn, and starts again. Its owner is chosen anew, with one exception: the event names no parent,
		// and the old owner was created only for this call. That message was removed with the call, and comes back with the same
		// id.
		if m := r.messages[id]; parent != "" || m == nil || !m.ofCall || m.uniqueID != c.owner {
			c.owner = ""
		}
	}
	if c.owner == "" {
		c.owner = r.owner(parent, id, c.uniqueID)
	}
	r.set(f.get(fToolCallID), c.uniqueID)
	switch {
	// The event has a parentMessageId, which must name the owner. An empty one can stay if the owner has the call's id.
	case parent != "" || f.has(fParentMessageID) && c.owner != c.uniqueID:
		r.set(f.get(fParentMessageID), c.owner)
	// The event has no parent, so AG-UI's client would take the call's id for the owner's. But another message has that id.
	case c.owner != c.uniqueID && r.isUsed(messageIDs, c.uniqueID):
		at := bytes.LastIndexByte(f.raw, '}') // at the end, so that it overrides a "parentMessageId":null
		r.edits = append(r.edits, edit{at, at, `,"parentMessageId":` + quote(c.owner)})
	}
}

// startedCall returns the call that an event continues, or adds a new one. A call is "waiting" until it has its result, and
// only then can its id begin another call.
func (r *idRewriter) startedCall(f *eventFields, id string) *callUse {
	c := r.waiting(id)
	if c == nil && f.typ == event.TypeToolCallChunk && !f.has(fToolCallName) {
		c = r.calls[id] // it continues a stream, although the call already has its result
	}
	// A later MESSAGES_SNAPSHOT must tell this run's calls from earlier ones with the same id. For that, r.turn has two maps by
	// id: streamed counts the calls that this run has begun, and continued is 1 if the run continues a call without having begun it.
	if c == nil {
		c = r.addCall(id)
		put(&r.turn.streamed, id, r.turn.streamed[id]+1)
	} else if r.turn.streamed[id] == 0 {
		put(&r.turn.continued, id, 1)
	}
	return c
}

// result replaces the ids of a TOOL_CALL_RESULT, and records that its call has a result.
func (r *idRewriter) result(f *eventFields) {
	if !f.has(fToolCallID) {
		return
	}
	// call is the unique id of the call to which the result belongs.
	call := r.callOfResult(string(f.key(fToolCallID)))
	r.recordResult(call)
	r.set(f.get(fToolCallID), call)
	if f.has(fMessageID) {
		// The result is a message of its own. uniqueIDs.result allocates its id, unless it corrects an earlier result of the call.
		r.set(f.get(fMessageID), r.uniqueIDs.result(string(f.key(fMessageID)), call))
	}
}

// outcome replaces the ids of the calls for which a RUN_FINISHED waits.
func (r *idRewriter) outcome(f *eventFields) {
	outcome := f.get(fOutcome)
	if len(r.reused) == 0 || !scan.IsObject(outcome) {
		return
	}
	pending := scan.Elements(scan.Member(outcome, "pendingToolCallIds"))
	for v, ok := pending.Next(); ok; v, ok = pending.Next() {
		if scan.IsString(v) {
			r.set(v, r.uniqueIDs.call(string(keyBytes(v))))
		}
	}
	interrupts := scan.Elements(scan.Member(outcome, "interrupts"))
	for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
		callID, id := scan.Member(v, "toolCallId"), scan.Member(v, "id")
		if !scan.IsString(callID) {
			continue
		}
		call := r.uniqueIDs.call(string(keyBytes(callID)))
		r.set(callID, call)
		// A client that joins later must get the interrupt with the call's unique id. So remember that id if it differs from the
		// original one. Otherwise forget what an earlier interrupt with the same id has left.
		if scan.IsString(id) && call != string(keyBytes(callID)) {
			put(&r.interruptCalls, string(keyBytes(id)), call)
		} else if scan.IsString(id) {
			delete(r.interruptCalls, string(keyBytes(id)))
		}
	}
}
