package alignment

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// AG-UI can send a message or a tool call as *_CHUNK events, without START and END. The first chunk has the id, and opens
// a "chunk stream". Later chunks can omit the id. Most other events of the same agent or subagent close the stream.
//
// This package compares the events of a replay with those in the log. A delta, which is a piece of a text, need not be at the
// same position in both. So the comparison must know to which text each chunk belongs, and where that text begins and ends.

// chunkStream is a stream that a *_CHUNK event opened and that is still open.
type chunkStream struct {
	typ  event.Type
	lane string // the subagent; empty: the run's own agent
	key  string // of its deltas
}

// chunkTracker records which chunk stream is open for the run's agent and for each subagent, by the rules of [grammar.Walk]. So
// a chunk without an id can be assigned to its stream. There is one difference to Walk: a CUSTOM event closes nothing here,
// because a replay can omit it and must still have the same meaning.
type chunkTracker struct{ open []chunkStream }

// take processes one event. If it is a chunk, take sets its key, which names its text: "m" (message), "r" (reasoning) or
// "t" (tool call), followed by the id. If the event opens or closes a stream, take adds that key to the event's bounds.
// These are the texts whose deltas cannot move past the event.
func (l *chunkTracker) take(it *item) {
	switch it.typ {
	case event.TypeTextMessageChunk:
		l.chunk(it, "m", textOf(valueOf(it.fields, "messageId")))
	case event.TypeReasoningMessageChunk:
		l.chunk(it, "r", textOf(valueOf(it.fields, "messageId")))
	case event.TypeToolCallChunk:
		l.chunk(it, "t", textOf(valueOf(it.fields, "toolCallId")))
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		l.open = l.open[:0] // no bounds are needed: no delta can move past a MESSAGES_SNAPSHOT anyway
	// These events can come between two chunks without closing their stream.
	case event.TypeRaw, event.TypeCustom, event.TypeUnknown, event.TypeActivitySnapshot, event.TypeActivityDelta,
		event.TypeReasoningEncryptedValue, event.TypeSubagentStarted:
	default: // SUBAGENT_FINISHED and SUBAGENT_ERROR name the subagent that they end in the same field
		l.close(it)
	}
}

// chunk finds the stream of a chunk, or opens a new one.
func (l *chunkTracker) chunk(it *item, prefix, id string) {
	if stream := l.find(it, prefix+id, id != ""); stream != nil {
		it.key, it.class = stream.key, classDelta
		return
	}
	// The chunk continues no open stream. So it closes the previous stream of its agent, and acts like a START event: it is
	// strict, which means that the replay and the log must have it at the same position.
	it.class = classStrict
	l.close(it)
	if id == "" {
		it.orphanChunk = true // it has no stream: projections ignore it, and it is compared as a whole
		return
	}
	it.key, it.opens = prefix+id, true
	it.bounds = append(it.bounds, it.key)
	// Memory stays bounded: at the limit of what a run can have open, the oldest stream is forgotten.
	if len(l.open) == grammar.MaxOpenSpans {
		l.open = l.open[1:]
	}
	l.open = append(l.open, chunkStream{it.typ, it.lane, it.key})
}

// find returns the open stream that a chunk continues, or nil. named says that the chunk has an id, from which key was
// made. A chunk without an id continues the stream of its own agent or subagent.
func (l *chunkTracker) find(it *item, key string, named bool) *chunkStream {
	var only *chunkStream
	n := 0
	for i := range l.open {
		s := &l.open[i]
		switch {
		case s.typ != it.typ:
		case named && s.key == key, !named && s.lane == it.lane:
			return s
		case !named:
			only, n = s, n+1
		}
	}
	// The chunk names neither an id nor a subagent, and the run's own agent has no such stream. If exactly one subagent has
	// an open stream of this type, the chunk belongs to that stream.
	if it.lane == "" && n == 1 {
		return only
	}
	return nil
}

// has reports whether the stream with that key is open.
func (l *chunkTracker) has(key string) bool {
	for i := range l.open {
		if l.open[i].key == key {
			return true
		}
	}
	return false
}

// close ends the chunk stream of the event's agent or subagent. No delta of that stream can come after the event.
func (l *chunkTracker) close(it *item) {
	for i := range l.open {
		if l.open[i].lane == it.lane {
			it.bounds = append(it.bounds, l.open[i].key)
			it.closes = append(it.closes, l.open[i].key)
			l.open = append(l.open[:i], l.open[i+1:]...)
			return
		}
	}
}
