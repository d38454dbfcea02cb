package alignment

import (
	"crypto/sha256"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// A replay and the stored log are compared event by event. This file parses an event of either side into an item, which
// says how far the event may move. A "text" is the joined deltas of one message, reasoning or tool call. A "chunk stream"
// is such a text that is sent as *_CHUNK events, without START and END.
//
// A replay can divide its texts into other deltas than the log, so deltas may move. CUSTOM and RAW events are "live", and
// may be missing. All other events are "strict": both sides must have them in the same order.

// class says how an event is aligned.
type class uint8

const (
	classStrict class = iota // has a fixed position among all strict events
	classDelta               // can move within the text of its id
	classLive                // CUSTOM and RAW: the replay may omit them
)

// item is an event, parsed for comparison.
type item struct {
	event       event.Event
	offset      event.Offset // of a stored one
	ordinal     int          // of a replayed one, from 0
	typ         event.Type
	fields      []jsonField
	class       class
	lane        string // the id of the event's subagent; empty: the run's own agent
	opens       bool   // the first chunk of a stream. It counts both as a START, which is strict, and as a delta
	orphanChunk bool   // a chunk without a stream

	// key names the text to which the delta belongs. It contains the id of the message or call.
	// Its first letter says which: "m" a message, "r" its reasoning, "t" a tool call.
	key string
	// body is the delta as written in the JSON, with its escapes. text is the same delta in the form in which texts are compared:
	// without escapes, and with each UTF-16 unit encoded separately (see [units]). done is how many bytes at the start of text
	// the log already has.
	body []byte
	text []byte
	done int

	// bounds has the keys of the texts whose deltas cannot move past this event. For example, all deltas of a message must
	// come before its TEXT_MESSAGE_END. closes lists those of these texts whose chunk stream the event ends. If barrier is
	// set, no delta of any text can move past the event.
	bounds  []string
	closes  []string
	barrier bool
	// strictMatched is set when the log's strict event has matched this one. For a chunk that opens its stream, the delta
	// is then still left to compare.
	strictMatched bool
	// seq is the position of a stored strict item among the log's strict events, from 1. It tells which live events come before.
	seq uint64
}

// newItem parses an event. chunks belongs to the same side as the event.
func newItem(e event.Event, chunks *chunkTracker) *item {
	it := &item{event: e, typ: e.Header.Type, fields: fieldsOf(e.Raw)}
	it.lane = textOf(valueOf(it.fields, "subagentRunId"))
	message := func() string { return "m" + textOf(valueOf(it.fields, "messageId")) }
	// A message and its reasoning can have the same id and be open at the same time.
	reasoning := func() string { return "r" + textOf(valueOf(it.fields, "messageId")) }
	call := func() string { return "t" + textOf(valueOf(it.fields, "toolCallId")) }
	switch it.typ {
	case event.TypeCustom, event.TypeRaw:
		it.class = classLive
	case event.TypeTextMessageContent:
		it.class, it.key = classDelta, message()
	case event.TypeReasoningMessageContent:
		it.class, it.key = classDelta, reasoning()
	case event.TypeToolCallArgs:
		it.class, it.key = classDelta, call()
	case event.TypeThinkingTextMessageContent:
		it.class, it.key = classDelta, "thinking"
	case event.TypeTextMessageStart, event.TypeTextMessageEnd:
		it.bounds = []string{message()}
	case event.TypeReasoningMessageStart, event.TypeReasoningMessageEnd:
		it.bounds = []string{reasoning()}
	case event.TypeToolCallResult, event.TypeActivitySnapshot, event.TypeActivityDelta:
		// A result or an activity can replace a message. Text for the old message must not be added to the new one.
		it.bounds = []string{message(), reasoning()}
	case event.TypeToolCallStart, event.TypeToolCallEnd:
		it.bounds = []string{call()}
	case event.TypeThinkingTextMessageStart, event.TypeThinkingTextMessageEnd:
		it.bounds = []string{"thinking"}
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		it.barrier = true // a snapshot replaces texts, so text before it differs from text after it
	}
	// For a chunk, the class and the key depend on which streams are open, so the tracker sets them.
	chunks.take(it)
	if it.class == classDelta || it.opens {
		it.body = bodyOf(valueOf(it.fields, "delta"))
		it.text = units(it.body)
	}
	return it
}

// rest returns the event with only the text that the log does not have. If the log ends with "Hel" and the delta is
// "Hello", the result has the delta "lo". All other bytes of the event stay as they are.
func (it *item) rest() event.Event {
	if it.done == 0 {
		return it.event
	}
	delta := find(it.fields, "delta")
	raw := it.event.Raw
	out := append(make([]byte, 0, len(raw)+8), raw[:delta.at]...)
	out = append(append(append(out, '"'), afterUnits(it.body, it.done)...), '"')
	out = append(out, raw[delta.at+len(delta.value):]...)
	return event.Event{Raw: out, Header: it.event.Header}
}

// liveHash returns a hash that identifies a CUSTOM or RAW event.
func (it *item) liveHash() grammar.IDHash {
	dst := append(make([]byte, 0, len(it.event.Raw)+8), byte(it.typ))
	// compared lists the fields that must be equal for each type. Each of them adds "+" and its value, or "-" if it is absent.
	for _, f := range compared[it.typ] {
		if v := valueOf(it.fields, f.name); v != nil {
			dst = appendNormal(append(dst, '+'), v)
		} else {
			dst = append(dst, '-')
		}
	}
	h := sha256.Sum256(dst)
	return grammar.IDHash(h[:16])
}
