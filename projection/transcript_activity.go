package projection

import (
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonpatch"
)

// An activity is a message whose content is a JSON object, such as a plan or a progress bar. ACTIVITY_SNAPSHOT sets that
// content, and ACTIVITY_DELTA patches it.
//
// An [entry] is a position in the transcript. After a MESSAGES_SNAPSHOT, two entries can share one message. An activity event
// changes the content of only one of them, so it works on a copy. [entry.beforeEdit] clears the message's cached hash, and
// returns the entry.

// activitySnapshot creates an activity message, or replaces the message that has its id, whatever its role. With
// replace: false, an existing message keeps its content.
func (t *transcriptFold) activitySnapshot(f *agui.Event) {
	replace := string(f.Get(agui.FieldReplace)) != "false"
	e := t.conv.byID[string(f.Key(agui.FieldMessageID))].beforeEdit()
	switch {
	case e == nil:
		e = t.push(newActivity(f))
	case e.msg.Role == chat.RoleActivity && replace:
		// Copy the message, because another entry that shares it must keep the old content.
		m := *e.msg
		m.Meta = e.msg.Meta.Clone()
		m.Doc, m.ActivityType = jsonpatch.NewDocument(f.Get(agui.FieldContent)), string(f.Get(agui.FieldActivityType))
		m.Subagent = string(f.Get(agui.FieldSubagent))
		t.bytes += m.Size() - e.msg.Size()
		e.msg = &m
	// The id belongs to a message with another role, which the activity replaces.
	case e.msg.Role != chat.RoleActivity && replace:
		m := newActivity(f)
		t.bytes += m.Size() - e.msg.Size()
		t.conv.replace(e, m)
		// replace can have built the list again, so the entry must be looked up once more.
		e = t.conv.byID[string(f.Key(agui.FieldMessageID))].beforeEdit()
	// With replace: false, a message with another role stays as it is, also its metadata.
	case e.msg.Role != chat.RoleActivity:
		return
	}
	t.bytes += e.msg.Meta.Merge(f.Get(agui.FieldMetadata))
}

func newActivity(f *agui.Event) *chat.Message {
	return &chat.Message{
		ID: string(f.Get(agui.FieldMessageID)), Role: chat.RoleActivity, Kind: chat.ContentDoc,
		Doc: jsonpatch.NewDocument(f.Get(agui.FieldContent)), ActivityType: string(f.Get(agui.FieldActivityType)),
		Subagent: string(f.Get(agui.FieldSubagent)),
	}
}

// activityDelta applies a patch to an activity's content, completely or not at all. The metadata is merged even if the
// patch cannot be applied.
func (t *transcriptFold) activityDelta(f *agui.Event) {
	e := t.conv.byID[string(f.Key(agui.FieldMessageID))].beforeEdit()
	if e == nil || e.msg.Role != chat.RoleActivity {
		return
	}
	p, ok := jsonpatch.Parse(f.Get(agui.FieldPatch))
	if !ok {
		return // malformed: the whole event is ignored, also its metadata
	}
	t.bytes += e.msg.Meta.Merge(f.Get(agui.FieldMetadata))
	m := *e.msg
	if t.shared(e) {
		m.Doc = m.Doc.Clone()
		m.Meta = m.Meta.Clone()
	}
	before := m.Doc.Size
	if !m.Doc.Apply(p) {
		return
	}
	m.ActivityType = string(f.Get(agui.FieldActivityType))
	t.bytes += m.Doc.Size - before
	e.msg = &m
}

// shared reports whether another entry can have the same message as e.
func (t *transcriptFold) shared(e *entry) bool { return e.msg.Shared }
