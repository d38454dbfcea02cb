package alignment

import "github.com/runlog/runlog/event"

// chunkStream is a stream that a *_CHUNK event opened and that is still open.
type chunkStream struct {
	typ  event.Type
	lane string // the subagent; empty: the run's own agent
	key  string // of its deltas
}

// chunkTracker records which chunk stream is open for the run's agent and for each subagent, by the rules of [event.Walk]. So
// a chunk without an id can be assigned to its stream. There is one difference to Walk: a CUSTOM event closes nothing here,
// because a replay can omit it and must still have the same meaning.
type chunkTracker struct{ open []chunkStream }

// take processes one event. It sets the event's key and bounds if the event belongs to a chunk stream.
func (l *chunkTracker) take(it *item) {
	switch it.typ {
	case event.TypeTextMessageChunk:
		l.chunk(it, "m", textOf(valueOf(it.fields, "messageId")))
	case event.TypeReasoningMessageChunk:
		l.chunk(it, "r", textOf(valueOf(it.fields, "messageId")))
	case event.TypeToolCallChunk:
		l.chunk(it, "t", textOf(valueOf(it.fields, "toolCallId")))
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		l.open = l.open[:0] // a MESSAGES_SNAPSHOT is a barrier, which no delta can pass anyway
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
	it.class = classStrict
	l.close(it)
	if id == "" {
		it.orphanChunk = true // it has no stream: projections ignore it, and it is compared as a whole
		return
	}
	it.key, it.opens = prefix+id, true
	it.bounds = append(it.bounds, it.key)
	if len(l.open) == event.MaxOpenSpans {
		l.open = l.open[1:]
	}
	l.open = append(l.open, chunkStream{it.typ, it.lane, it.key})
}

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
