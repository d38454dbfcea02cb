package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// AG-UI has a short form for streamed texts and tool calls: *_CHUNK events instead of START, CONTENT and END. The first chunk
// opens a stream, later ones can omit its id, and most other events of the same agent end it. This file tracks those streams,
// so that the folds can treat chunks like the long form.

// streamKind is the kind of a chunk stream. The numbers are persisted.
type streamKind uint8

const (
	streamText      streamKind = 1
	streamTool      streamKind = 2
	streamReasoning streamKind = 3
)

// chunkStream is the stream that one agent has open: the run's own agent or a subagent. Each has at most one. Values are JSON
// strings with quotes, or "" if absent. A key is the decoded text of such a string: see [jsonbytes.KeyOf].
type chunkStream struct {
	owner    string // key of subagentRunId; jsonbytes.AbsentID for the run's own agent
	subagent string // subagentRunId
	kind     streamKind
	id       string // messageId or toolCallId
	key      string // key of id
	role     string // text: as in the first chunk, "\"assistant\"" by default
	name     string // text: name; tool: toolCallName
	parent   string // tool: parentMessageId
}

// chunkStreams expands *_CHUNK events like transformChunks of the published AG-UI client. Where that client would fail, the event
// is ignored: see [expansion.reject].
type chunkStreams struct {
	open   []*chunkStream // in the order in which they were opened
	closed []*chunkStream // by the current event; the slice is reused
}

// expansion says what one event means for the chunk streams.
type expansion struct {
	closed  []*chunkStream // streams that end before the event takes effect; valid until the next event
	stream  *chunkStream   // for a chunk: its stream
	start   bool           // the chunk opens its stream
	content bool           // the chunk has content, which can be empty
	reject  bool           // the event is a chunk that the client cannot assign to a stream
}

// apply processes an event, and returns what it means for the streams. f.get returns a field as JSON, and f.key returns its key.
func (l *chunkStreams) apply(f *eventFields) expansion {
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
		return expansion{}
	}
	switch f.typ {
	// These events end the streams of all agents.
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		l.closed = append(l.closed, l.open...)
		l.open = l.open[:0]
	case event.TypeRaw, event.TypeActivitySnapshot, event.TypeActivityDelta,
		event.TypeReasoningEncryptedValue, event.TypeSubagentStarted: // these end no stream
	case event.TypeSubagentFinished, event.TypeSubagentError:
		if f.has(fSubagent) {
			l.close(f.key(fSubagent))
		}
	// Any other event ends the stream of its own agent.
	default:
		l.close(f.key(fSubagent))
	}
	return expansion{closed: l.closed}
}

// chunk continues the stream of a chunk, or opens a new one. idField is the field with the id of its message or call.
func (l *chunkStreams) chunk(f *eventFields, kind streamKind, idField field) expansion {
	owner, ok := l.agentOfChunk(f, kind, idField)
	if !ok {
		return expansion{reject: true}
	}
	// A chunk has content if it has a delta or a rawEvent. For a chunk that continues a stream, metadata is enough.
	content := f.has(fDelta) || (f.has(fRawEvent) && !scan.IsNull(f.get(fRawEvent)))
	// The chunk continues its agent's stream if that has the same kind, and the chunk has the same id or none.
	if stream := l.ofAgent(owner); stream != nil && stream.kind == kind &&
		(!f.has(idField) || string(f.key(idField)) == stream.key) {
		return expansion{stream: stream, content: content || f.has(fMetadata)}
	}
	// Otherwise it is a first chunk. It needs an id, and for a tool call also the tool's name.
	if !f.has(idField) || (kind == streamTool && !f.has(fToolCallName)) {
		return expansion{reject: true} // the client's error is "First …_CHUNK must have …"
	}
	l.close(owner)
	stream := newChunkStream(f, kind, idField)
	l.open = append(l.open, stream)
	return expansion{closed: l.closed, stream: stream, start: true, content: content}
}

// newChunkStream returns the stream that a first chunk opens.
func newChunkStream(f *eventFields, kind streamKind, idField field) *chunkStream {
	stream := &chunkStream{
		owner: string(f.key(fSubagent)), subagent: string(f.get(fSubagent)),
		kind: kind, id: string(f.get(idField)), key: string(f.key(idField)),
	}
	switch kind {
	case streamText:
		stream.role, stream.name = `"assistant"`, string(f.get(fName))
		if f.has(fRole) {
			stream.role = string(f.get(fRole))
		}
	case streamTool:
		stream.name, stream.parent = string(f.get(fToolCallName)), string(f.get(fParentMessageID))
	}
	return stream
}

// agentOfChunk returns the key of the agent to whose stream a chunk belongs. It returns false if the chunk names another agent
// than its stream has, or if it names nothing and several subagents have such a stream.
func (l *chunkStreams) agentOfChunk(f *eventFields, kind streamKind, idField field) (owner []byte, ok bool) {
	subagent := f.key(fSubagent)
	if f.has(idField) {
		id := f.key(idField)
		for _, stream := range l.open {
			if stream.kind == kind && stream.key == string(id) {
				return []byte(stream.owner), !f.has(fSubagent) || string(subagent) == stream.owner
			}
		}
		return subagent, true
	}
	if f.has(fSubagent) {
		return subagent, true
	}
	// The chunk names neither a stream nor an agent. The run's own agent comes first, and then the only subagent with such a stream.
	var only *chunkStream
	ambiguous := false
	for _, stream := range l.open {
		if stream.kind != kind {
			continue
		}
		if stream.owner == jsonbytes.AbsentID {
			return jsonbytes.AbsentKey, true
		}
		if only != nil {
			ambiguous = true
		}
		only = stream
	}
	switch {
	case ambiguous:
		return nil, false
	case only != nil:
		return []byte(only.owner), true
	}
	return jsonbytes.AbsentKey, true
}

// matchesFirstChunk reports whether a continuing chunk has the same fields as the first one, or omits them. The client stops at a
// chunk with other values. In the folds, the values of the first chunk count.
func (stream *chunkStream) matchesFirstChunk(f *eventFields) bool {
	same := func(n field, first string) bool {
		return !f.has(n) || (first != "" && string(f.key(n)) == jsonbytes.KeyOf(first))
	}
	switch stream.kind {
	case streamText:
		return same(fRole, stream.role) && same(fName, stream.name)
	case streamTool:
		return same(fToolCallName, stream.name) && same(fParentMessageID, stream.parent)
	}
	return true
}

// ofAgent returns the open stream of an agent, or nil.
func (l *chunkStreams) ofAgent(owner []byte) *chunkStream {
	for _, stream := range l.open {
		if stream.owner == string(owner) {
			return stream
		}
	}
	return nil
}

// close ends the agent's stream if one is open.
func (l *chunkStreams) close(owner []byte) {
	for i, stream := range l.open {
		if stream.owner == string(owner) {
			l.closed = append(l.closed, stream)
			l.open = append(l.open[:i], l.open[i+1:]...)
			return
		}
	}
}
