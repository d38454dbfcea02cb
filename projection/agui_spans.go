package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A span is something with a start event and an end event: a message, a tool call, a step or a subagent. The transcript tracks
// the open spans, because a client that joins in the middle of a run must get their start events first.

// spanKind is the kind of a span. The numbers are persisted.
type spanKind uint8

const (
	spanText          spanKind = 1
	spanCall          spanKind = 2
	spanReasoning     spanKind = 3 // a reasoning message
	spanReasoningSpan spanKind = 4 // from REASONING_START to REASONING_END
	spanStep          spanKind = 5
	spanSubagent      spanKind = 6
	// 7 and 8 were used for THINKING_* events, which now count as reasoning.
)

// spanKey identifies a span in its run.
type spanKey struct {
	kind  spanKind
	owner string // only for a step: its subagentRunId, because subagents can have steps with the same name
	id    string
}

// span is an open span, or a subagent that has finished.
type span struct {
	seq   uint64 // order of opening
	start string // the event that opens it, without fields that must not be sent twice (metadata, rawEvent)
	end   string // for a finished subagent: the event that ended it; its id stays used
}

// spans contains what AG-UI's client regards as open. Its verifier rejects events that do not fit these spans. The messages and
// calls that *_CHUNK events open are not here, but in [chunkStreams].
type spans struct {
	open  map[spanKey]*span
	seq   uint64 // of the next span
	bytes int    // estimated serialised size
}

func (s *spans) reset() { *s = spans{open: make(map[spanKey]*span)} }

// startFields lists the fields of a start event that a joining client needs.
var startFields = []struct {
	n    field
	name string
}{
	{fMessageID, "messageId"}, {fToolCallID, "toolCallId"}, {fToolCallName, "toolCallName"},
	{fParentMessageID, "parentMessageId"}, {fStepName, "stepName"}, {fRole, "role"}, {fName, "name"},
	{fDescription, "description"}, {fSubagent, "subagentRunId"}, {fParentSubagent, "parentSubagentRunId"},
	{fParentToolCall, "parentToolCallId"},
}

// apply opens or closes the span of an event.
func (s *spans) apply(f *eventFields) {
	switch f.typ {
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError:
		s.reset()
	case event.TypeTextMessageStart:
		s.start(f, spanKey{spanText, "", string(f.key(fMessageID))})
	case event.TypeTextMessageEnd:
		s.end(spanKey{spanText, "", string(f.key(fMessageID))})
	case event.TypeToolCallStart:
		s.start(f, spanKey{spanCall, "", string(f.key(fToolCallID))})
	case event.TypeToolCallEnd:
		s.end(spanKey{spanCall, "", string(f.key(fToolCallID))})
	case event.TypeReasoningMessageStart:
		s.start(f, spanKey{spanReasoning, "", string(f.key(fMessageID))})
	case event.TypeReasoningMessageEnd:
		s.end(spanKey{spanReasoning, "", string(f.key(fMessageID))})
	case event.TypeReasoningStart:
		s.start(f, spanKey{spanReasoningSpan, "", string(f.key(fMessageID))})
	case event.TypeReasoningEnd:
		s.end(spanKey{spanReasoningSpan, "", string(f.key(fMessageID))})
	case event.TypeStepStarted:
		s.start(f, spanKey{spanStep, string(f.key(fSubagent)), string(f.key(fStepName))})
	case event.TypeStepFinished:
		s.end(spanKey{spanStep, string(f.key(fSubagent)), string(f.key(fStepName))})
	case event.TypeSubagentStarted:
		s.start(f, spanKey{spanSubagent, "", string(f.key(fSubagent))})
	case event.TypeSubagentFinished, event.TypeSubagentError:
		s.endSubagent(f)
	}
}

// start opens a span, and stores its start event with only the [startFields]. A second start of an open span is ignored, except
// for a call.
func (s *spans) start(f *eventFields, key spanKey) {
	existing := s.open[key]
	if existing != nil && key.kind != spanCall {
		return
	}
	b := append([]byte(`{"type":"`), f.typ.String()...)
	b = append(b, '"')
	for _, sf := range startFields {
		b = jsonbytes.AppendField(b, sf.name, string(f.get(sf.n)))
	}
	if existing != nil { // a call that is started again can have another name
		s.bytes += len(b) + 1 - len(existing.start) // 1 is for the closing brace
		existing.start = string(append(b, '}'))
		return
	}
	s.put(key, &span{seq: s.seq, start: string(append(b, '}'))})
}

func (s *spans) put(key spanKey, sp *span) {
	s.open[key] = sp
	s.seq = sp.seq + 1
	s.bytes += sp.size(key)
}

// size estimates the serialised size of a span: its texts, and 8 bytes for the rest.
func (sp *span) size(key spanKey) int {
	return len(key.id) + len(key.owner) + len(sp.start) + len(sp.end) + 8
}

func (s *spans) end(key spanKey) {
	if sp := s.open[key]; sp != nil {
		s.bytes -= sp.size(key)
		delete(s.open, key)
	}
}

// endSubagent records the end. Another subagent can still name this one as its parent, and the verifier accepts only a
// parent that was started.
func (s *spans) endSubagent(f *eventFields) {
	key := spanKey{spanSubagent, "", string(f.key(fSubagent))}
	if sp := s.open[key]; sp != nil && sp.end == "" {
		sp.end = string(jsonbytes.AppendField([]byte(`{"type":"SUBAGENT_FINISHED"`), "subagentRunId", string(f.get(fSubagent)))) + "}"
		s.bytes += len(sp.end)
	}
}

// keys returns the keys of all open spans, in the order in which they were opened.
func (s *spans) keys() []spanKey {
	keys := make([]spanKey, 0, len(s.open))
	for k := range s.open {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b spanKey) int {
		if s.open[a].seq < s.open[b].seq {
			return -1
		}
		return 1
	})
	return keys
}
