package projection

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// edit replaces a part of an event.
type edit struct {
	from, to int
	text     string
}

// renaming collects the changes to one event.
type renaming struct {
	*naming
	raw   []byte
	edits []edit
}

// take replaces the ids in an event that refer to something else in the conversation.
func (n *naming) take(f *fields) {
	n.thinking.take(f)
	if edits := n.edits(f); len(edits) > 0 {
		f.parse(splice(f.raw, edits))
	}
}

// edits records an event and returns the changes to it.
func (n *naming) edits(f *fields) []edit {
	r := renaming{naming: n, raw: f.raw}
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
		if n.ended {
			n.begin(n.run + 1)
		}
		if scan.IsObject(f.get(fInput)) {
			r.list(scan.Member(f.get(fInput), "messages"), false)
		}
	case event.TypeCustom:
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

// place returns the position of a value in its event.
func (r *renaming) place(value []byte) int { return cap(r.raw) - cap(value) }

// set changes the id in a string member.
func (r *renaming) set(value []byte, id string) {
	if string(keyBytes(value)) != id {
		at := r.place(value)
		r.edits = append(r.edits, edit{at, at + len(value), quote(id)})
	}
}

// message and call replace references. If no id has been replaced yet, there is nothing to do.
func (r *renaming) message(f *fields, n field) {
	if len(r.again) > 0 && f.has(n) {
		r.set(f.get(n), r.naming.message(string(f.key(n))))
	}
}

func (r *renaming) call(f *fields, n field) {
	if len(r.again) > 0 && f.has(n) {
		r.set(f.get(n), r.naming.call(string(f.key(n))))
	}
}

func (r *renaming) text(f *fields) {
	if !f.has(fMessageID) {
		return
	}
	if m := r.messages[string(f.key(fMessageID))]; m != nil { // true for most chunks
		m.ofCall = false
		r.set(f.get(fMessageID), m.name)
		return
	}
	assistant := (f.typ == event.TypeTextMessageStart || f.typ == event.TypeTextMessageChunk) &&
		(!f.has(fRole) || textRole(f.body(fRole)) == roleAssistant)
	r.set(f.get(fMessageID), r.addMessage(string(f.key(fMessageID)), assistant))
}

func (r *renaming) callStart(f *fields) {
	if !f.has(fToolCallID) {
		return
	}
	id, parent := string(f.key(fToolCallID)), ""
	if f.has(fParentMessageID) {
		parent = string(f.key(fParentMessageID))
	}
	c := r.waiting(id)
	if c == nil && f.typ == event.TypeToolCallChunk && !f.has(fToolCallName) {
		c = r.calls[id] // it continues a stream, although the call already has its result
	}
	if c == nil {
		c = r.addCall(id)
		put(&r.turn.streamed, id, r.turn.streamed[id]+1)
	} else if r.turn.streamed[id] == 0 {
		put(&r.turn.continued, id, 1)
	}
	if r.restoreCall(c.name) {
		// The call gets a new message, unless its own one was removed with it and can be created again.
		if m := r.messages[id]; parent != "" || m == nil || !m.ofCall || m.name != c.owner {
			c.owner = ""
		}
	}
	if c.owner == "" {
		c.owner = r.owner(parent, id, c.name)
	}
	r.set(f.get(fToolCallID), c.name)
	switch {
	case parent != "" || f.has(fParentMessageID) && c.owner != c.name:
		r.set(f.get(fParentMessageID), c.owner)
	case c.owner != c.name && r.known(messageIDs, c.name): // the client would give the call to a message of its own
		at := bytes.LastIndexByte(f.raw, '}') // after a null, because the last member with a name counts
		r.edits = append(r.edits, edit{at, at, `,"parentMessageId":` + quote(c.owner)})
	}
}

func (r *renaming) result(f *fields) {
	if !f.has(fToolCallID) {
		return
	}
	call := r.callOfResult(string(f.key(fToolCallID)))
	r.answer(call)
	r.set(f.get(fToolCallID), call)
	if f.has(fMessageID) {
		r.set(f.get(fMessageID), r.naming.result(string(f.key(fMessageID)), call))
	}
}

// outcome replaces the ids of the calls for which a RUN_FINISHED waits.
func (r *renaming) outcome(f *fields) {
	outcome := f.get(fOutcome)
	if len(r.again) == 0 || !scan.IsObject(outcome) {
		return
	}
	pending := scan.Elements(scan.Member(outcome, "pendingToolCallIds"))
	for v, ok := pending.Next(); ok; v, ok = pending.Next() {
		if scan.IsString(v) {
			r.set(v, r.naming.call(string(keyBytes(v))))
		}
	}
	interrupts := scan.Elements(scan.Member(outcome, "interrupts"))
	for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
		about, id := scan.Member(v, "toolCallId"), scan.Member(v, "id")
		if !scan.IsString(about) {
			continue
		}
		call := r.naming.call(string(keyBytes(about)))
		r.set(about, call)
		if scan.IsString(id) && call != string(keyBytes(about)) {
			put(&r.asked, string(keyBytes(id)), call)
		} else if scan.IsString(id) {
			delete(r.asked, string(keyBytes(id)))
		}
	}
}
