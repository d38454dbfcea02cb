package projection

import (
	"bytes"
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file puts unique ids into the events that start a tool call, give it its result, or wait for it (see unique_ids_events.go).
// r.set notes an edit that replaces a JSON string of the event by an id.
//
// A call's "owner" is the message that holds it. With "parentMessageId":"m1", that is m1. Without a parent, a message is created only
// for the call, with the call's id, and has the flag ofCall.

// callStart replaces the ids of a call and of its parent message, in an event that starts or continues the call.
func (r *idRewriter) callStart(f *agui.Event) {
	if !f.Has(agui.FieldToolCallID) {
		return
	}
	id, parent := string(f.Key(agui.FieldToolCallID)), ""
	if f.Has(agui.FieldParentMessageID) {
		parent = string(f.Key(agui.FieldParentMessageID))
	}
	c := r.startedCall(f, id)
	if r.restoreCall(c.uniqueID) {
		// The call had been withdrawn from the conversation, and starts again. Its owner is chosen anew, unless the message that was
		// created for it comes back with it.
		m := r.messages[id]
		ownerComesBack := parent == "" && m != nil && m.ofCall && m.uniqueID == c.owner
		if !ownerComesBack {
			c.owner = ""
		}
	}
	if c.owner == "" {
		c.owner = r.owner(parent, id, c.uniqueID)
	}
	r.set(f.Get(agui.FieldToolCallID), c.uniqueID)
	switch {
	// The event has a parentMessageId, which must name the owner. An empty one can stay if the owner has the call's id.
	case parent != "" || f.Has(agui.FieldParentMessageID) && c.owner != c.uniqueID:
		r.set(f.Get(agui.FieldParentMessageID), c.owner)
	// The event has no parent, so AG-UI's client would take the call's id for the owner's. But another message has that id.
	case c.owner != c.uniqueID && r.isUsed(messageIDs, c.uniqueID):
		at := bytes.LastIndexByte(f.Raw, '}') // at the end, so that it overrides a "parentMessageId":null
		r.edits = append(r.edits, jsonbytes.Edit{From: at, To: at, Text: `,"parentMessageId":` + jsonbytes.Quote(c.owner)})
	}
}

// startedCall returns the call that an event continues, or adds a new one. An id can begin another call only when its last call has
// a result, or is from an earlier run and for another tool.
func (r *idRewriter) startedCall(f *agui.Event, id string) *callUse {
	c, name := r.waiting(id), jsonbytes.GoString(f.Get(agui.FieldToolCallName))
	isEdited := r.turn.editedTools[name]
	if c != nil && c.run != r.run && namesOtherTool(c.name, name) && !isEdited && !r.level17 {
		r.displace(id)
		c = nil
	}
	if c == nil && f.Type == event.TypeToolCallChunk && !f.Has(agui.FieldToolCallName) {
		c = r.calls[id] // it continues a stream, although the call already has its result
	}
	// A later MESSAGES_SNAPSHOT must tell this run's calls from earlier ones with the same id. So r.turn records what the run does.
	if c == nil {
		c = r.addCall(id)
		put(&r.turn.streamed, id, r.turn.streamed[id]+1) // it has begun one more call with this id
	} else if r.turn.streamed[id] == 0 {
		put(&r.turn.continued, id, 1) // it continues a call that it has not begun
	}
	c.name, c.run = cmp.Or(name, c.name), r.run
	if isEdited {
		c.name = "" // if this run fails, the next decision can return to the first tool
	}
	return c
}

// namesOtherTool reports whether two starts of a call are certainly for different tools. A name can be missing.
func namesOtherTool[Name comparable](a, b Name) bool {
	var missing Name
	return a != b && a != missing && b != missing
}

// displace frees the id of a call without a result. That call stays in the conversation as it is.
func (r *idRewriter) displace(id string) {
	r.differsFromLevel17 = true
	if c := r.calls[id]; c != nil && !c.hasResult {
		removeAliases(r.aliases, c, r.used[hashID(callIDs, c.uniqueID)])
		delete(r.calls, id)
	}
}

// previousCall returns the unique id of the call that had the same producer's id before the newest one, or "".
func previousCall(reused map[idKey][]string, newest string) string {
	if uses := reused[idKey{callIDs, withoutSuffix(newest)}]; len(uses) > 1 && uses[len(uses)-1] == newest {
		return uses[len(uses)-2]
	}
	return ""
}

// DiffersFromLevel17 reports whether a transcript has used one of the rules that [command.LevelOutcomes] has added.
func DiffersFromLevel17(transcript Fold) bool {
	return transcript.(*transcriptFold).ids.differsFromLevel17
}

// result replaces the ids of a TOOL_CALL_RESULT, and records that its call has a result.
func (r *idRewriter) result(f *agui.Event) {
	if !f.Has(agui.FieldToolCallID) {
		return
	}
	uniqueCallID := r.callOfResult(string(f.Key(agui.FieldToolCallID)))
	r.recordResult(uniqueCallID)
	r.set(f.Get(agui.FieldToolCallID), uniqueCallID)
	if f.Has(agui.FieldMessageID) {
		// The result is a message of its own. uniqueIDs.result allocates its id, unless it corrects an earlier result of the call.
		r.set(f.Get(agui.FieldMessageID), r.uniqueIDs.result(string(f.Key(agui.FieldMessageID)), uniqueCallID))
	}
}

// outcome replaces the ids of the calls for which a RUN_FINISHED waits.
func (r *idRewriter) outcome(f *agui.Event) {
	outcome := f.Get(agui.FieldOutcome)
	// r.reused has the ids with several uses.
	if len(r.reused) == 0 || !scan.IsObject(outcome) {
		return
	}
	pending := scan.Elements(scan.Field(outcome, "pendingToolCallIds"))
	for v, ok := pending.Next(); ok; v, ok = pending.Next() {
		if scan.IsString(v) {
			r.set(v, r.uniqueIDs.call(string(jsonbytes.KeyBytes(v))))
		}
	}
	interrupts := scan.Elements(scan.Field(outcome, "interrupts"))
	for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
		r.interrupt(v)
	}
}

// interrupt replaces the id of the call that an interrupt is about. A client that joins later must get the same id, so it is also
// recorded under the interrupt's id.
func (r *idRewriter) interrupt(raw []byte) {
	callID, id := scan.Field(raw, "toolCallId"), scan.Field(raw, "id")
	if !scan.IsString(callID) {
		return
	}
	uniqueCallID := r.uniqueIDs.call(string(jsonbytes.KeyBytes(callID)))
	r.set(callID, uniqueCallID)
	if !scan.IsString(id) {
		return
	}
	if uniqueCallID != string(jsonbytes.KeyBytes(callID)) {
		put(&r.interruptCalls, string(jsonbytes.KeyBytes(id)), uniqueCallID)
	} else {
		delete(r.interruptCalls, string(jsonbytes.KeyBytes(id))) // an earlier interrupt can have had the same id
	}
}
