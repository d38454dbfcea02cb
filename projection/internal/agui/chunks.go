package agui

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// AG-UI has a short form for streamed texts and tool calls: *_CHUNK events instead of START, CONTENT and END. The first chunk
// opens a stream, later ones can omit its id, and most other events of the same agent end it. This file tracks those streams,
// so that the folds can treat chunks like the long form.

// StreamKind is the kind of a chunk stream. The numbers are persisted.
type StreamKind uint8

const (
	StreamText      StreamKind = 1
	StreamTool      StreamKind = 2
	StreamReasoning StreamKind = 3
)

// ChunkStream is the stream that one agent has open: the run's own agent or a subagent. Each has at most one. Values are JSON
// strings with quotes, or "" if absent. A key is the decoded text of such a string: see [jsonbytes.KeyOf].
type ChunkStream struct {
	Owner    string // key of subagentRunId; jsonbytes.AbsentID for the run's own agent
	Subagent string // subagentRunId
	Kind     StreamKind
	ID       string // messageId or toolCallId
	Key      string // key of id
	Role     string // text: as in the first chunk, "\"assistant\"" by default
	Name     string // text: name; tool: toolCallName
	Parent   string // tool: parentMessageId
}

// ChunkStreams expands *_CHUNK events like transformChunks of the published AG-UI client. Where that client would fail, the event
// is ignored: see [Expansion.Reject].
type ChunkStreams struct {
	Open   []*ChunkStream // in the order in which they were opened
	closed []*ChunkStream // by the current event; the slice is reused
}

// Expansion says what one event means for the chunk streams.
type Expansion struct {
	Closed  []*ChunkStream // streams that end before the event takes effect; valid until the next event
	Stream  *ChunkStream   // for a chunk: its stream
	Start   bool           // the chunk opens its stream
	Content bool           // the chunk has content, which can be empty
	Reject  bool           // the event is a chunk that the client cannot assign to a stream
}

// Apply processes an event, and returns what it means for the streams. f.Get returns a field as JSON, and f.Key returns its key.
func (l *ChunkStreams) Apply(f *Event) Expansion {
	l.closed = l.closed[:0]
	switch f.Type {
	case event.TypeTextMessageChunk:
		return l.chunk(f, StreamText, FieldMessageID)
	case event.TypeToolCallChunk:
		return l.chunk(f, StreamTool, FieldToolCallID)
	case event.TypeReasoningMessageChunk:
		return l.chunk(f, StreamReasoning, FieldMessageID)
	}
	if len(l.Open) == 0 {
		return Expansion{}
	}
	switch f.Type {
	// These events end the streams of all agents.
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		l.closed = append(l.closed, l.Open...)
		l.Open = l.Open[:0]
	case event.TypeRaw, event.TypeActivitySnapshot, event.TypeActivityDelta,
		event.TypeReasoningEncryptedValue, event.TypeSubagentStarted: // these end no stream
	case event.TypeSubagentFinished, event.TypeSubagentError:
		if f.Has(FieldSubagent) {
			l.close(f.Key(FieldSubagent))
		}
	// Any other event ends the stream of its own agent.
	default:
		l.close(f.Key(FieldSubagent))
	}
	return Expansion{Closed: l.closed}
}

// chunk continues the stream of a chunk, or opens a new one. idField is the field with the id of its message or call.
func (l *ChunkStreams) chunk(f *Event, kind StreamKind, idField Field) Expansion {
	owner, ok := l.agentOfChunk(f, kind, idField)
	if !ok {
		return Expansion{Reject: true}
	}
	// A chunk has content if it has a delta or a rawEvent. For a chunk that continues a stream, metadata is enough.
	content := f.Has(FieldDelta) || (f.Has(FieldRawEvent) && !scan.IsNull(f.Get(FieldRawEvent)))
	// The chunk continues its agent's stream if that has the same kind, and the chunk has the same id or none.
	if stream := l.OfAgent(owner); stream != nil && stream.Kind == kind &&
		(!f.Has(idField) || string(f.Key(idField)) == stream.Key) {
		return Expansion{Stream: stream, Content: content || f.Has(FieldMetadata)}
	}
	// Otherwise it is a first chunk. It needs an id, and for a tool call also the tool's name.
	if !f.Has(idField) || (kind == StreamTool && !f.Has(FieldToolCallName)) {
		return Expansion{Reject: true} // the client's error is "First …_CHUNK must have …"
	}
	l.close(owner)
	stream := newChunkStream(f, kind, idField)
	l.Open = append(l.Open, stream)
	return Expansion{Closed: l.closed, Stream: stream, Start: true, Content: content}
}

// newChunkStream returns the stream that a first chunk opens.
func newChunkStream(f *Event, kind StreamKind, idField Field) *ChunkStream {
	stream := &ChunkStream{
		Owner: string(f.Key(FieldSubagent)), Subagent: string(f.Get(FieldSubagent)),
		Kind: kind, ID: string(f.Get(idField)), Key: string(f.Key(idField)),
	}
	switch kind {
	case StreamText:
		stream.Role, stream.Name = `"assistant"`, string(f.Get(FieldName))
		if f.Has(FieldRole) {
			stream.Role = string(f.Get(FieldRole))
		}
	case StreamTool:
		stream.Name, stream.Parent = string(f.Get(FieldToolCallName)), string(f.Get(FieldParentMessageID))
	}
	return stream
}

// agentOfChunk returns the key of the agent to whose stream a chunk belongs. It returns false if the chunk names another agent
// than its stream has, or if it names nothing and several subagents have such a stream.
func (l *ChunkStreams) agentOfChunk(f *Event, kind StreamKind, idField Field) (owner []byte, ok bool) {
	subagent := f.Key(FieldSubagent)
	if f.Has(idField) {
		id := f.Key(idField)
		for _, stream := range l.Open {
			if stream.Kind == kind && stream.Key == string(id) {
				return []byte(stream.Owner), !f.Has(FieldSubagent) || string(subagent) == stream.Owner
			}
		}
		return subagent, true
	}
	if f.Has(FieldSubagent) {
		return subagent, true
	}
	// The chunk names neither a stream nor an agent. The run's own agent comes first, and then the only subagent with such a stream.
	var only *ChunkStream
	ambiguous := false
	for _, stream := range l.Open {
		if stream.Kind != kind {
			continue
		}
		if stream.Owner == jsonbytes.AbsentID {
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
		return []byte(only.Owner), true
	}
	return jsonbytes.AbsentKey, true
}

// MatchesFirstChunk reports whether a continuing chunk has the same fields as the first one, or omits them. The client stops at a
// chunk with other values. In the folds, the values of the first chunk count.
func (stream *ChunkStream) MatchesFirstChunk(f *Event) bool {
	same := func(n Field, first string) bool {
		return !f.Has(n) || (first != "" && string(f.Key(n)) == jsonbytes.KeyOf(first))
	}
	switch stream.Kind {
	case StreamText:
		return same(FieldRole, stream.Role) && same(FieldName, stream.Name)
	case StreamTool:
		return same(FieldToolCallName, stream.Name) && same(FieldParentMessageID, stream.Parent)
	}
	return true
}

// OfAgent returns the open stream of an agent, or nil.
func (l *ChunkStreams) OfAgent(owner []byte) *ChunkStream {
	for _, stream := range l.Open {
		if stream.Owner == string(owner) {
			return stream
		}
	}
	return nil
}

// close ends the agent's stream if one is open.
func (l *ChunkStreams) close(owner []byte) {
	for i, stream := range l.Open {
		if stream.Owner == string(owner) {
			l.closed = append(l.closed, stream)
			l.Open = append(l.Open[:i], l.Open[i+1:]...)
			return
		}
	}
}

// Span returns the key of the text or call that a stream writes.
func (stream *ChunkStream) Span() SpanKey {
	kinds := [...]SpanKind{StreamText: SpanText, StreamTool: SpanCall, StreamReasoning: SpanReasoning}
	return SpanKey{kinds[stream.Kind], "", stream.Key}
}

// WithSpan returns the open stream that writes the text or call with that key, or nil.
func (l *ChunkStreams) WithSpan(key SpanKey) *ChunkStream {
	for _, stream := range l.Open {
		if stream.Span() == key {
			return stream
		}
	}
	return nil
}
