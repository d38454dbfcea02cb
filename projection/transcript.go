package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// transcriptFold computes the messages of a run or a thread. Each event is parsed, and gets unique ids. A *_CHUNK event is then
// "expanded": it counts as the START, CONTENT and END events that it stands for. Other events go to [transcriptFold.reduce].
//
// Ids and names are JSON strings with their quotes, and a key is the decoded text of an id. A message caches its hash, so each
// change is preceded by [entry.beforeEdit], which clears the hash and returns the entry. On a nil entry, beforeEdit returns nil.
// Of a parsed event f, f.get returns a field's JSON, f.body the text between its quotes, and f.key its key.
type transcriptFold struct {
	ids    uniqueIDs
	chunks chunkStreams
	conv   conversation // the messages
	spans  spans        // the messages, calls and the like that have started and not ended
	// streaming contains the calls whose arguments are being sent, by key. The value is true if the call was started
	// again: then the next arguments replace the old ones.
	streaming map[string]bool
	summary   newestSummary // the last summary that was written to shorten the conversation
	// removedBy has the messages of earlier runs that a snapshot has removed: the number of its run, by the message's key.
	removedBy map[string]uint64
	bytes     int // estimated serialised size

	hasSnapshot bool                   // it has processed a MESSAGES_SNAPSHOT
	outcomes    outcomeTracker[string] // see transcript_waiting_calls.go
}

func newTranscript() *transcriptFold {
	t := &transcriptFold{streaming: make(map[string]bool)}
	t.ids.reset()
	t.conv.reset()
	t.spans.reset()
	return t
}

// Apply processes one record.
func (t *transcriptFold) Apply(r event.Record) {
	var f eventFields
	if !f.parse(r.Raw) {
		return
	}
	t.ids.apply(&f)
	t.apply(&f)
}

// apply processes an event whose ids are unique.
func (t *transcriptFold) apply(f *eventFields) {
	expanded := t.chunks.apply(f) // a rejected chunk has no stream and closes none, so it changes nothing
	for _, stream := range expanded.closed {
		if stream.kind == streamTool {
			t.callEnd([]byte(stream.key))
		}
	}
	if expanded.stream != nil {
		t.chunk(f, expanded)
		return
	}
	t.spans.apply(f)
	t.summary.apply(f, &t.conv)
	t.reduce(f)
	trackInterrupts(&t.outcomes, f, func() []Call { return openCallsIn(&t.conv, &t.ids) })
}

// chunk applies the START and CONTENT events that a chunk replaces.
func (t *transcriptFold) chunk(f *eventFields, expanded expansion) {
	stream := expanded.stream
	switch {
	case expanded.start && stream.kind == streamText:
		// The slice removes the quotes of the role.
		t.textStart(f, stream.id, chat.TextRole([]byte(stream.role[1:len(stream.role)-1])), stream.name, stream.subagent)
	case expanded.start && stream.kind == streamReasoning:
		t.textStart(f, stream.id, chat.RoleReasoning, "", stream.subagent)
	case expanded.start:
		t.callStart(f, stream.id, stream.name, stream.parent, stream.subagent)
	}
	if !expanded.content {
		return
	}
	if stream.kind == streamTool {
		t.callArgs(f, []byte(stream.key))
	} else {
		t.textContent(f, []byte(stream.key))
	}
}

// reduce applies an event that is not a chunk, as defaultApplyEvents of AG-UI's published client does.
func (t *transcriptFold) reduce(f *eventFields) {
	switch f.typ {
	case event.TypeTextMessageStart:
		r := chat.RoleAssistant
		if f.has(fRole) {
			r = chat.TextRole(f.body(fRole))
		}
		t.textStart(f, string(f.get(fMessageID)), r, string(f.get(fName)), string(f.get(fSubagent)))
	case event.TypeReasoningMessageStart:
		t.textStart(f, string(f.get(fMessageID)), chat.RoleReasoning, "", string(f.get(fSubagent)))
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent:
		t.textContent(f, f.key(fMessageID))
	// An END event can withdraw its message or call. A host does so with what a step has left unfinished.
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd:
		if f.withdraws() {
			t.withdrawText(string(f.key(fMessageID)))
		} else if e := t.conv.byID[string(f.key(fMessageID))].beforeEdit(); e != nil && e.msg.Role != chat.RoleActivity {
			t.bytes += e.msg.Meta.Merge(f.get(fMetadata))
		}
	case event.TypeToolCallStart:
		t.callStart(f, string(f.get(fToolCallID)), string(f.get(fToolCallName)),
			string(f.get(fParentMessageID)), string(f.get(fSubagent)))
	case event.TypeToolCallArgs:
		t.callArgs(f, f.key(fToolCallID))
	case event.TypeToolCallEnd:
		if f.withdraws() {
			t.withdrawCall(string(f.key(fToolCallID)))
		} else if c := t.callEnd(f.key(fToolCallID)); c != nil {
			t.bytes += c.Meta.Merge(f.get(fMetadata))
		}
	case event.TypeToolCallResult:
		t.callResult(f)
	case event.TypeMessagesSnapshot:
		t.messagesSnapshot(f)
	case event.TypeActivitySnapshot:
		t.activitySnapshot(f)
	case event.TypeActivityDelta:
		t.activityDelta(f)
	case event.TypeRunStarted:
		// A retry withdraws what the failed run has left unfinished. Then the messages of the input are added.
		t.withdrawLeftover(f)
		t.runStarted(f)
	// A CUSTOM event can bring messages from the run's inbox.
	case event.TypeCustom:
		t.appendInput(f.takenMessages())
	case event.TypeReasoningEncryptedValue:
		t.encryptedValue(f)
	}
}

func (t *transcriptFold) push(m *chat.Message) *entry {
	t.bytes += m.Size()
	return t.conv.push(m)
}

// textStart starts a text or reasoning message, or continues the message with that id.
func (t *transcriptFold) textStart(f *eventFields, id string, r chat.Role, name, subagent string) {
	e := t.conv.byID[jsonbytes.KeyOf(id)].beforeEdit()
	if e == nil {
		e = t.push(&chat.Message{ID: id, Role: r, Kind: chat.ContentText, Name: name, Subagent: subagent})
	} else if e.msg.Role == chat.RoleActivity {
		return // an activity's content is not text
	}
	t.bytes += e.msg.Meta.Merge(f.get(fMetadata))
}

func (t *transcriptFold) textContent(f *eventFields, key []byte) {
	e := t.conv.byID[string(key)].beforeEdit()
	if e == nil || e.msg.Role == chat.RoleActivity {
		return
	}
	delta := f.body(fDelta)
	e.msg.AppendText(delta)
	t.bytes += len(delta) + e.msg.Meta.Merge(f.get(fMetadata))
}

// callStart adds a call to its message, or starts an existing call again.
func (t *transcriptFold) callStart(f *eventFields, id, name, parent, subagent string) {
	key := jsonbytes.KeyOf(id)
	ref, exists := t.conv.calls[key]
	// If the call exists and has ended, its next arguments replace the old ones. A repeated start of an open call changes nothing here.
	if _, open := t.streaming[key]; !open {
		t.streaming[key] = exists
	}
	if exists {
		ref.owner.beforeEdit()
		ref.call.Name = name // the arguments stay until new ones come
		t.bytes += ref.call.Meta.Merge(f.get(fMetadata))
		return
	}
	t.outcomes.abandon(previousCall(t.ids.reused, key))
	owner := t.findOrAddCallOwner(id, parent, subagent)
	c := &chat.ToolCall{ID: id, Name: name}
	t.conv.addCall(owner, c)
	t.bytes += c.Size() + c.Meta.Merge(f.get(fMetadata))
}

// findOrAddCallOwner finds or creates the assistant message for a new call. That is the message that parentMessageId names, and it is
// created if it is missing. If the call names no parent, or one with another role, a new message gets the call's own id.
func (t *transcriptFold) findOrAddCallOwner(callID, parent, subagent string) *entry {
	id := callID
	if len(parent) > len(`""`) { // an empty string does not name a parent
		existing := t.conv.byID[jsonbytes.KeyOf(parent)].beforeEdit()
		if existing != nil && existing.msg.Role == chat.RoleAssistant {
			return existing
		}
		if existing == nil {
			id = parent
		}
	}
	id = t.conv.freeID(id)
	m := &chat.Message{ID: id, Role: chat.RoleAssistant, HasCalls: true}
	// A missing id is "", and freeID leaves it so. Several messages can have that id. Only the first gets the subagent.
	if t.conv.byID[jsonbytes.KeyOf(id)] == nil {
		m.Subagent = subagent
	}
	return t.push(m)
}

// callArgs appends to the arguments of a call. If the call was started again, the first delta replaces them.
func (t *transcriptFold) callArgs(f *eventFields, key []byte) {
	ref, ok := t.conv.calls[string(key)]
	if !ok {
		return
	}
	ref.owner.beforeEdit()
	if t.streaming[string(key)] {
		t.streaming[string(key)] = false
		t.bytes -= len(ref.call.Args)
		ref.call.Args = nil
	}
	delta := f.body(fDelta)
	ref.call.Args = append(ref.call.Args, delta...)
	t.bytes += len(delta) + ref.call.Meta.Merge(f.get(fMetadata))
}

// callEnd ends the arguments of a call and returns the call, or nil if there is none.
func (t *transcriptFold) callEnd(key []byte) *chat.ToolCall {
	ref, ok := t.conv.calls[string(key)]
	if !ok {
		return nil
	}
	delete(t.streaming, string(key))
	ref.owner.beforeEdit() // the caller adds metadata
	return ref.call
}

// callResult adds a message, or corrects the message that has the same id and belongs to the same call.
func (t *transcriptFold) callResult(f *eventFields) {
	// The result of a withdrawn call, for example, would make the history unusable for models.
	if t.ids.ignoresResult(f) {
		return
	}
	// e is the message to correct, or nil. If another message has the id, the returned id has a suffix.
	id, e := t.conv.resolveID(string(f.get(fMessageID)), func(m *chat.Message) bool {
		return m.Role == chat.RoleTool && jsonbytes.KeyOf(m.ToolCallID) == string(f.key(fToolCallID))
	})
	// This is a correction. It changes a copy, because another position of the array can share the message.
	if e.beforeEdit() != nil {
		m := *e.msg
		m.SetContent(f.get(fContent))
		m.Subagent = string(f.get(fSubagent))
		m.Meta = m.Meta.Clone()
		t.clearFailureMarks(&m)
		m.Meta.Merge(f.get(fMetadata))
		t.bytes += m.Size() - e.msg.Size()
		e.msg = &m
		return
	}
	m := &chat.Message{
		ID: id, Role: chat.RoleTool,
		ToolCallID: string(f.get(fToolCallID)), Subagent: string(f.get(fSubagent)),
	}
	m.SetContent(f.get(fContent))
	m.Meta.Merge(f.get(fMetadata))
	ref, ok := t.conv.calls[string(f.key(fToolCallID))]
	// The result of an unknown call goes to the end. Any other goes after its call's message, and after the results there.
	if !ok || !f.has(fToolCallID) {
		t.push(m)
		return
	}
	t.bytes += m.Size()
	t.conv.insertResult(ref.owner, m)
}

// encryptedValue stores a provider's signature or encrypted reasoning with its message or call.
func (t *transcriptFold) encryptedValue(f *eventFields) {
	value := string(f.get(fEncryptedValue))
	if string(f.key(fSubtype)) == "tool-call" {
		if ref, ok := t.conv.calls[string(f.key(fEntityID))]; ok {
			ref.owner.beforeEdit()
			t.bytes += len(value) - len(ref.call.Encrypted)
			ref.call.Encrypted = value
		}
		return
	}
	if e := t.conv.byID[string(f.key(fEntityID))].beforeEdit(); e != nil && e.msg.Role != chat.RoleActivity {
		t.bytes += len(value) - len(e.msg.Encrypted)
		e.msg.Encrypted = value
	}
}

// AppendJSON appends the messages array.
func (t *transcriptFold) AppendJSON(dst []byte) []byte {
	return chat.AppendMessages(dst, t.visibleMessages())
}

// MemoryOf estimates the bytes that a transcript takes in memory. Each message has structures and indexes beside its content.
// They are taken as ten times the overhead, which is the serialised size of a message without content.
func MemoryOf(transcript Fold) int {
	return transcript.Size() + 10*chat.Overhead*transcript.(*transcriptFold).conv.len
}

// Size estimates the serialised size in bytes.
func (t *transcriptFold) Size() int { return t.bytes + t.spans.bytes + chat.Overhead }
