package projection

import "github.com/runlog/runlog/projection/internal/jsonpatch"

// An activity is a message whose content is a JSON object, such as a plan or a progress bar. ACTIVITY_SNAPSHOT sets that
// content, and ACTIVITY_DELTA patches it.
//
// An [entry] is a position in the transcript. After a MESSAGES_SNAPSHOT, two entries can share one message. An activity event
// changes the content of only one of them, so it works on a copy. [entry.beforeEdit] clears the message's cached hash, and
// returns the entry.

// activitySnapshot creates an activity message, or replaces the message that has its id, whatever its role. With
// replace: false, an existing message keeps its content.
func (t *transcriptFold) activitySnapshot(f *eventFields) {
	replace := string(f.get(fReplace)) != "false"
	e := t.conv.byID[string(f.key(fMessageID))].beforeEdit()
	switch {
	case e == nil:
		e = t.push(newActivity(f))
	case e.msg.role == roleActivity && replace:
		// Copy the message, because another entry that shares it must keep the old content.
		m := *e.msg
		m.meta = e.msg.meta.clone()
		m.doc, m.activityType = jsonpatch.NewDocument(f.get(fContent)), string(f.get(fActivityType))
		m.subagent = string(f.get(fSubagent))
		t.bytes += m.size() - e.msg.size()
		e.msg = &m
	// The id belongs to a message with another role, which the activity replaces.
	case e.msg.role != roleActivity && replace:
		m := newActivity(f)
		t.bytes += m.size() - e.msg.size()
		t.conv.replace(e, m)
		// replace can have built the list again, so the entry must be looked up once more.
		e = t.conv.byID[string(f.key(fMessageID))].beforeEdit()
	// With replace: false, a message with another role stays as it is, also its metadata.
	case e.msg.role != roleActivity:
		return
	}
	t.bytes += e.msg.meta.merge(f.get(fMetadata))
}

func newActivity(f *eventFields) *message {
	return &message{
		id: string(f.get(fMessageID)), role: roleActivity, kind: contentDoc,
		doc: jsonpatch.NewDocument(f.get(fContent)), activityType: string(f.get(fActivityType)),
		subagent: string(f.get(fSubagent)),
	}
}

// activityDelta applies a patch to an activity's content, completely or not at all. The metadata is merged even if the
// patch cannot be applied.
func (t *transcriptFold) activityDelta(f *eventFields) {
	e := t.conv.byID[string(f.key(fMessageID))].beforeEdit()
	if e == nil || e.msg.role != roleActivity {
		return
	}
	p, ok := jsonpatch.Parse(f.get(fPatch))
	if !ok {
		return // malformed: the whole event is ignored, also its metadata
	}
	t.bytes += e.msg.meta.merge(f.get(fMetadata))
	m := *e.msg
	if t.shared(e) {
		m.doc = m.doc.Clone()
		m.meta = m.meta.clone()
	}
	before := m.doc.Size
	if !m.doc.Apply(p) {
		return
	}
	m.activityType = string(f.get(fActivityType))
	t.bytes += m.doc.Size - before
	e.msg = &m
}

// shared reports whether another entry can have the same message as e.
func (t *transcriptFold) shared(e *entry) bool { return e.msg.shared }

func (m *metadata) clone() metadata {
	c := metadata{set: m.set}
	for _, mf := range m.fields {
		c.add(mf)
	}
	return c
}
