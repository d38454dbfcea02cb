package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// streamKind is the kind of a chunk stream. The numbers are persisted.
type streamKind uint8

const (
	streamText      streamKind = 1
	streamTool      streamKind = 2
	streamReasoning streamKind = 3
)

// lane is the chunk stream that one sender has open: the run's agent or a subagent. Values are JSON strings with
// quotes, or "" if absent.
type lane struct {
	owner  string // key of subagentRunId; absentID for the run's own agent
	sub    string // subagentRunId
	kind   streamKind
	id     string // messageId or toolCallId
	key    string // key of id
	role   string // text: as in the first chunk, "\"assistant\"" by default
	name   string // text: name; tool: toolCallName
	parent string // tool: parentMessageId
}

// lanes expands *_CHUNK events like the client's transformChunks: one stream for each lane, in the order in which they
// were opened. Where the client would fail, reject is set, and the event is ignored.
type lanes struct {
	open   []*lane
	closed []*lane // in the current step; reused
}

// step is the meaning of one event after chunks are expanded.
type step struct {
	closed  []*lane // streams that end before the event takes effect; valid until the next step
	lane    *lane   // for a chunk: its stream
	start   bool    // the chunk opens its stream
	content bool    // the chunk has content, which can be empty
	reject  bool
}

// take processes f and returns its meaning.
func (l *lanes) take(f *fields) step {
	l.closed = l.closed[:0]
	switch f.typ {
	case event.TypeTextMessageChunk:
		return l.chunk(f, streamText, fMessageID)
	case event.TypeToolCallChunk:
		return l.chunk(f, streamTool, fToolCallID)
	case event.TypeReasoningMessageChunk:
		return l.chunk(f, streamReasoning, fMessageID)
	}
	if len(l.open) == 0 {
		return step{}
	}
	switch f.typ {
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		l.closed = append(l.closed, l.open...)
		l.open = l.open[:0]
	case event.TypeRaw, event.TypeActivitySnapshot, event.TypeActivityDelta,
		event.TypeReasoningEncryptedValue, event.TypeSubagentStarted:
	case event.TypeSubagentFinished, event.TypeSubagentError:
		if f.has(fSubagent) {
			l.close(f.key(fSubagent))
		}
	default:
		l.close(f.key(fSubagent))
	}
	return step{closed: l.closed}
}

func (l *lanes) chunk(f *fields, kind streamKind, idField field) step {
	owner, ok := l.resolve(f, kind, idField)
	if !ok {
		return step{reject: true}
	}
	content := f.has(fDelta) || (f.has(fRawEvent) && !scan.IsNull(f.get(fRawEvent)))
	if ln := l.of(owner); ln != nil && ln.kind == kind &&
		(!f.has(idField) || string(f.key(idField)) == ln.key) {
		return step{lane: ln, content: content || f.has(fMetadata)}
	}
	if !f.has(idField) || (kind == streamTool && !f.has(fToolCallName)) {
		return step{reject: true} // "First …_CHUNK must have …"
	}
	l.close(owner)
	ln := opener(f, kind, idField)
	l.open = append(l.open, ln)
	return step{closed: l.closed, lane: ln, start: true, content: content}
}

// opener returns the stream that a first chunk opens.
func opener(f *fields, kind streamKind, idField field) *lane {
	ln := &lane{
		owner: string(f.key(fSubagent)), sub: string(f.get(fSubagent)),
		kind: kind, id: string(f.get(idField)), key: string(f.key(idField)),
	}
	switch kind {
	case streamText:
		ln.role, ln.name = `"assistant"`, string(f.get(fName))
		if f.has(fRole) {
			ln.role = string(f.get(fRole))
		}
	case streamTool:
		ln.name, ln.parent = string(f.get(fToolCallName)), string(f.get(fParentMessageID))
	}
	return ln
}

// resolve returns the key of the lane to which a chunk belongs. It returns false if there is none or if it is
// ambiguous.
func (l *lanes) resolve(f *fields, kind streamKind, idField field) (owner []byte, ok bool) {
	tag := f.key(fSubagent)
	if f.has(idField) {
		id := f.key(idField)
		for _, ln := range l.open {
			if ln.kind == kind && ln.key == string(id) {
				return []byte(ln.owner), !f.has(fSubagent) || string(tag) == ln.owner
			}
		}
		return tag, true
	}
	if f.has(fSubagent) {
		return tag, true
	}
	var only *lane
	for _, ln := range l.open {
		if ln.kind != kind {
			continue
		}
		if ln.owner == absentID {
			return absentKey, true
		}
		if only != nil {
			ok = true // a second one: ambiguous, unless the run's own agent has one
		}
		only = ln
	}
	switch {
	case ok:
		return nil, false
	case only != nil:
		return []byte(only.owner), true
	}
	return absentKey, true
}

// agrees reports whether a continuing chunk has the same fields as the first one, or omits them. The client stops at a
// chunk with other values. Here the values of the first chunk count.
func (ln *lane) agrees(f *fields) bool {
	same := func(n field, was string) bool {
		return !f.has(n) || (was != "" && string(f.key(n)) == keyOf(was))
	}
	switch ln.kind {
	case streamText:
		return same(fRole, ln.role) && same(fName, ln.name)
	case streamTool:
		return same(fToolCallName, ln.name) && same(fParentMessageID, ln.parent)
	}
	return true
}

func (l *lanes) of(owner []byte) *lane {
	for _, ln := range l.open {
		if ln.owner == string(owner) {
			return ln
		}
	}
	return nil
}

// close ends the lane's stream if one is open.
func (l *lanes) close(owner []byte) {
	for i, ln := range l.open {
		if ln.owner == string(owner) {
			l.closed = append(l.closed, ln)
			l.open = append(l.open[:i], l.open[i+1:]...)
			return
		}
	}
}
