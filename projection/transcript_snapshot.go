package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Two events carry a whole list of messages. A MESSAGES_SNAPSHOT replaces the conversation, and the input of a RUN_STARTED adds to
// it.
//
// The input of a new run can have a shortened copy of the transcript so far, which is called an envelope. A host can send those
// messages back in either list. They are marked, and stand for messages that the log has already, so they are never added.

// messagesSnapshot replaces the messages with those of a MESSAGES_SNAPSHOT. Some messages stay although the snapshot lacks them:
// see [omissions.keeps].
func (t *transcriptFold) messagesSnapshot(f *agui.Event) {
	snapshot, ok := chat.ParseMessages(f.Get(agui.FieldMessages))
	if !ok {
		return
	}
	snapshot = nameMessages(snapshot, inSnapshot, &t.conv, &t.ids)
	var msgs []*chat.Message
	// Now the snapshot decides the order. Up to level 15, existing messages kept their order, and new ones followed. The steps of
	// older runs depend on that rule, so level15 selects it: see [KindLevel15Transcript].
	if omitted := omissionsOf(snapshot, f.Get(agui.FieldMetadata)); t.ids.level15 {
		msgs = t.conv.inClientOrder(snapshot, omitted)
	} else {
		msgs = t.conv.inSnapshotOrder(snapshot, omitted, &t.ids)
	}
	before := t.visibleMessages()
	t.conv.rebuild(moveResultsToCalls(msgs))
	t.conv.renameDuplicates()
	recordRemovals(&t.removedBy, before, &t.conv, &t.ids)
	t.bytes, t.hasSnapshot = 0, true
	for _, m := range msgs {
		t.bytes += m.Size()
	}
}

// inheritUntrusted gives m the mark [event.UntrustedKey] if the message that it replaces has it. The mark keeps a system message from
// a frontend from becoming an instruction to a model. Many hosts repeat their input without its metadata, which would remove it.
func inheritUntrusted(m *chat.Message, replaced *chat.Message) {
	if replaced.Untrusted() && m.Role == replaced.Role {
		m.Meta.Merge([]byte(`{"` + event.UntrustedKey + `":true}`))
	}
}

// omissions decides whether a message that a snapshot lacks is removed. Messages with the role "activity" have types. A snapshot
// owns a type if it claims to list all activities of that type, so that a missing one is removed.
type omissions struct {
	activity, reasoning bool            // the snapshot contains such messages
	declared, ownsAll   bool            // its metadata says which activity types it owns; it owns all of them
	owned               map[string]bool // by key of the activity type
}

func omissionsOf(snapshot []*chat.Message, meta []byte) *omissions {
	omitted := new(omissions)
	for _, m := range snapshot {
		if !m.IsFromEnvelope() {
			omitted.activity = omitted.activity || m.Role == chat.RoleActivity
			omitted.reasoning = omitted.reasoning || m.Role == chat.RoleReasoning
		}
	}
	omitted.owned, omitted.ownsAll, omitted.declared = activityAuthority(meta)
	return omitted
}

// keeps reports whether an existing message stays although the snapshot does not name it. If a host sends no activities
// (or no reasoning) in its snapshots, it does not know them, so they stay.
func (o *omissions) keeps(m *chat.Message) bool {
	switch m.Role {
	case chat.RoleReasoning:
		return !o.reasoning
	case chat.RoleActivity:
		if o.declared {
			return !o.ownsAll && !o.owned[jsonbytes.KeyOf(m.ActivityType)]
		}
		return !o.activity
	}
	return false
}

// activityAuthority reads metadata["@ag-ui/client"].authoritativeActivityTypes. With null the snapshot owns all types,
// with an array the types in it, and with any other value none. The client package defines this convention.
func activityAuthority(meta []byte) (owned map[string]bool, all, declared bool) {
	clientMeta := scan.Field(meta, "@ag-ui/client")
	if clientMeta == nil {
		return nil, false, false
	}
	if !scan.IsObject(clientMeta) {
		return nil, false, true
	}
	types := scan.Field(clientMeta, "authoritativeActivityTypes")
	if types == nil {
		return nil, false, false
	}
	if scan.IsNull(types) {
		return nil, true, true
	}
	owned = make(map[string]bool)
	it := scan.Elements(types)
	for {
		v, ok := it.Next()
		if !ok {
			return owned, false, true
		}
		if !scan.IsString(v) {
			return nil, false, true
		}
		owned[string(jsonbytes.KeyBytes(v))] = true
	}
}

// runStarted takes the messages of the run's input.
func (t *transcriptFold) runStarted(f *agui.Event) {
	clear(t.streaming) // the calls of an earlier run get no more arguments
	if scan.IsObject(f.Get(agui.FieldInput)) {
		t.appendInput(scan.Field(f.Get(agui.FieldInput), "messages"))
	}
}

// appendInput appends the messages of an input that are not in the conversation yet. It ignores envelopes, because they repeat
// what the log contains.
func (t *transcriptFold) appendInput(raw []byte) {
	msgs, _ := chat.ParseMessages(raw)
	for _, m := range nameMessages(msgs, inInput, &t.conv, &t.ids) {
		if t.conv.byID[jsonbytes.KeyOf(m.ID)] == nil && !m.IsFromEnvelope() && !t.wasWithdrawn(m) {
			t.push(m)
		}
	}
}
