package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// transcriptFold computes the messages of a run or a thread. Each event is parsed, and gets unique ids. A *_CHUNK event is then
// "expanded": it counts as the START, CONTENT and END events that it stands for. Other events go to [transcriptFold.reduce].
//
// Ids and names are JSON strings with their quotes, and a key is the decoded text of an id. A message caches its hash, so each
// change is preceded by [entry.beforeEdit], which clears the hash and returns the entry. On a nil entry, beforeEdit returns nil.
// Of a parsed event f, f.Get returns a field's JSON, f.Body the text between its quotes, and f.Key its key.
type transcriptFold struct {
	ids    uniqueIDs
	chunks agui.ChunkStreams
	conv   conversation // the messages
	spans  agui.Spans   // the messages, calls and the like that have started and not ended
	// streaming contains the calls whose arguments are being sent, by key. The value is true if the call was started
	// again: then the next arguments replace the old ones.
	streaming map[string]bool
	summary   NewestSummary // the last summary that was written to shorten the conversation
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
	t.spans.Reset()
	return t
}

// Apply processes one record.
func (t *transcriptFold) Apply(r event.Record) {
	var f agui.Event
	if !f.Parse(r.Raw) {
		return
	}
	t.ids.apply(&f)
	t.apply(&f)
}

// apply processes an event whose ids are unique.
func (t *transcriptFold) apply(f *agui.Event) {
	expanded := t.chunks.Apply(f) // a rejected chunk has no stream and closes none, so it changes nothing
	for _, stream := range expanded.Closed {
		if stream.Kind == agui.StreamTool {
			t.callEnd([]byte(stream.Key))
		}
	}
	if expanded.Stream != nil {
		t.chunk(f, expanded)
		return
	}
	t.spans.Apply(f)
	t.summary.apply(f, &t.conv)
	t.reduce(f)
	trackInterrupts(&t.outcomes, f, func() []Call { return openCallsIn(&t.conv, &t.ids) })
}

// chunk applies the START and CONTENT events that a chunk replaces.
func (t *transcriptFold) chunk(f *agui.Event, expanded agui.Expansion) {
	stream := expanded.Stream
	switch {
	case expanded.Start && stream.Kind == agui.StreamText:
		// The slice removes the quotes of the role.
		t.textStart(f, stream.ID, chat.TextRole([]byte(stream.Role[1:len(stream.Role)-1])), stream.Name, stream.Subagent)
	case expanded.Start && stream.Kind == agui.StreamReasoning:
		t.textStart(f, stream.ID, chat.RoleReasoning, "", stream.Subagent)
	case expanded.Start:
		t.callStart(f, stream.ID, stream.Name, stream.Parent, stream.Subagent)
	}
	if !expanded.Content {
		return
	}
	if stream.Kind == agui.StreamTool {
		t.callArgs(f, []byte(stream.Key))
	} else {
		t.textContent(f, []byte(stream.Key))
	}
}

// reduce applies an event that is not a chunk, as defaultApplyEvents of AG-UI's published client does.
func (t *transcriptFold) reduce(f *agui.Event) {
	switch f.Type {
	case event.TypeTextMessageStart:
		r := chat.RoleAssistant
		if f.Has(agui.FieldRole) {
			r = chat.TextRole(f.Body(agui.FieldRole))
		}
		t.textStart(f, string(f.Get(agui.FieldMessageID)), r, string(f.Get(agui.FieldName)), string(f.Get(agui.FieldSubagent)))
	case event.TypeReasoningMessageStart:
		t.textStart(f, string(f.Get(agui.FieldMessageID)), chat.RoleReasoning, "", string(f.Get(agui.FieldSubagent)))
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent:
		t.textContent(f, f.Key(agui.FieldMessageID))
	// An END event can withdraw its message or call. A host does so with what a step has left unfinished.
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd:
		if f.Withdraws() {
			t.withdrawText(string(f.Key(agui.FieldMessageID)))
		} else if e := t.conv.byID[string(f.Key(agui.FieldMessageID))].beforeEdit(); e != nil && e.msg.Role != chat.RoleActivity {
			t.bytes += e.msg.Meta.Merge(f.Get(agui.FieldMetadata))
		}
	case event.TypeToolCallStart:
		t.callStart(f, string(f.Get(agui.FieldToolCallID)), string(f.Get(agui.FieldToolCallName)),
			string(f.Get(agui.FieldParentMessageID)), string(f.Get(agui.FieldSubagent)))
	case event.TypeToolCallArgs:
		t.callArgs(f, f.Key(agui.FieldToolCallID))
	case event.TypeToolCallEnd:
		if f.Withdraws() {
			t.withdrawCall(string(f.Key(agui.FieldToolCallID)))
		} else if c := t.callEnd(f.Key(agui.FieldToolCallID)); c != nil {
			t.bytes += c.Meta.Merge(f.Get(agui.FieldMetadata))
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
		t.appendInput(takenMessages(f))
	case event.TypeReasoningEncryptedValue:
		t.encryptedValue(f)
	}
}

func (t *transcriptFold) push(m *chat.Message) *entry {
	t.bytes += m.Size()
	return t.conv.push(m)
}

// textStart starts a text or reasoning message, or continues the message with that id.
func (t *transcriptFold) textStart(f *agui.Event, id string, r chat.Role, name, subagent string) {
	e := t.conv.byID[jsonbytes.KeyOf(id)].beforeEdit()
	if e == nil {
		e = t.push(&chat.Message{ID: id, Role: r, Kind: chat.ContentText, Name: name, Subagent: subagent})
	} else if e.msg.Role == chat.RoleActivity {
		return // an activity's content is not text
	}
	t.bytes += e.msg.Meta.Merge(f.Get(agui.FieldMetadata))
}

func (t *transcriptFold) textContent(f *agui.Event, key []byte) {
	e := t.conv.byID[string(key)].beforeEdit()
	if e == nil || e.msg.Role == chat.RoleActivity {
		return
	}
	delta := f.Body(agui.FieldDelta)
	e.msg.AppendText(delta)
	t.bytes += len(delta) + e.msg.Meta.Merge(f.Get(agui.FieldMetadata))
}

// callStart adds a call to its message, or starts an existing call again.
func (t *transcriptFold) callStart(f *agui.Event, id, name, parent, subagent string) {
	key := jsonbytes.KeyOf(id)
	ref, exists := t.conv.calls[key]
	// If the call exists and has ended, its next arguments replace the old ones. A repeated start of an open call changes nothing here.
	if _, open := t.streaming[key]; !open {
		t.streaming[key] = exists
	}
	if exists {
		ref.owner.beforeEdit()
		ref.call.Name = name // the arguments stay until new ones come
		t.bytes += ref.call.Meta.Merge(f.Get(agui.FieldMetadata))
		return
	}
	t.outcomes.abandon(previousCall(t.ids.reused, key))
	owner := t.findOrAddCallOwner(id, parent, subagent)
	c := &chat.ToolCall{ID: id, Name: name}
	t.conv.addCall(owner, c)
	t.bytes += c.Size() + c.Meta.Merge(f.Get(agui.FieldMetadata))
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
func (t *transcriptFold) callArgs(f *agui.Event, key []byte) {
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
	delta := f.Body(agui.FieldDelta)
	ref.call.Args = append(ref.call.Args, delta...)
	t.bytes += len(delta) + ref.call.Meta.Merge(f.Get(agui.FieldMetadata))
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
func (t *transcriptFold) callResult(f *agui.Event) {
	// The result of a withdrawn call, for example, would make the history unusable for models.
	if t.ids.ignoresResult(f) {
		return
	}
	// e is the message to correct, or nil. If another message has the id, the returned id has a suffix.
	id, e := t.conv.resolveID(string(f.Get(agui.FieldMessageID)), func(m *chat.Message) bool {
		return m.Role == chat.RoleTool && jsonbytes.KeyOf(m.ToolCallID) == string(f.Key(agui.FieldToolCallID))
	})
	// This is a correction. It changes a copy, because another position of the array can share the message.
	if e.beforeEdit() != nil {
		m := *e.msg
		m.SetContent(f.Get(agui.FieldContent))
		m.Subagent = string(f.Get(agui.FieldSubagent))
		m.Meta = m.Meta.Clone()
		t.clearFailureMarks(&m)
		m.Meta.Merge(f.Get(agui.FieldMetadata))
		t.bytes += m.Size() - e.msg.Size()
		e.msg = &m
		return
	}
	m := &chat.Message{
		ID: id, Role: chat.RoleTool,
		ToolCallID: string(f.Get(agui.FieldToolCallID)), Subagent: string(f.Get(agui.FieldSubagent)),
	}
	m.SetContent(f.Get(agui.FieldContent))
	m.Meta.Merge(f.Get(agui.FieldMetadata))
	ref, ok := t.conv.calls[string(f.Key(agui.FieldToolCallID))]
	// The result of an unknown call goes to the end. Any other goes after its call's message, and after the results there.
	if !ok || !f.Has(agui.FieldToolCallID) {
		t.push(m)
		return
	}
	t.bytes += m.Size()
	t.conv.insertResult(ref.owner, m)
}

// encryptedValue stores a provider's signature or encrypted reasoning with its message or call.
func (t *transcriptFold) encryptedValue(f *agui.Event) {
	value := string(f.Get(agui.FieldEncryptedValue))
	if string(f.Key(agui.FieldSubtype)) == "tool-call" {
		if ref, ok := t.conv.calls[string(f.Key(agui.FieldEntityID))]; ok {
			ref.owner.beforeEdit()
			t.bytes += len(value) - len(ref.call.Encrypted)
			ref.call.Encrypted = value
		}
		return
	}
	if e := t.conv.byID[string(f.Key(agui.FieldEntityID))].beforeEdit(); e != nil && e.msg.Role != chat.RoleActivity {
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
func (t *transcriptFold) Size() int { return t.bytes + t.spans.Bytes + chat.Overhead }
