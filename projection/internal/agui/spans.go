package agui

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A span is something with a start event and an end event: a message, a tool call, a step or a subagent. The transcript tracks
// the open spans, because a client that joins in the middle of a run must get their start events first.

// SpanKind is the kind of a span. The numbers are persisted.
type SpanKind uint8

const (
	SpanText          SpanKind = 1
	SpanCall          SpanKind = 2
	SpanReasoning     SpanKind = 3 // a reasoning message
	SpanReasoningSpan SpanKind = 4 // from REASONING_START to REASONING_END
	SpanStep          SpanKind = 5
	SpanSubagent      SpanKind = 6
	// 7 and 8 were used for THINKING_* events, which now count as reasoning.
)

// SpanKey identifies a span in its run.
type SpanKey struct {
	Kind  SpanKind
	Owner string // only for a step: its subagentRunId, because subagents can have steps with the same name
	ID    string
}

// Span is an open span, or a subagent that has finished.
type Span struct {
	Seq   uint64 // order of opening
	Start string // the event that opens it, without fields that must not be sent twice (metadata, rawEvent)
	End   string // for a finished subagent: the event that ended it; its id stays used
}

// Spans contains what AG-UI's client regards as open. Its verifier rejects events that do not fit these spans. The messages and
// calls that *_CHUNK events open are not here, but in [ChunkStreams].
type Spans struct {
	Open  map[SpanKey]*Span
	Seq   uint64 // of the next span
	Bytes int    // estimated serialised size
}

// Reset forgets all spans. It must be called before the first use.
func (s *Spans) Reset() { *s = Spans{Open: make(map[SpanKey]*Span)} }

// StartFields lists the fields of a start event that a joining client needs.
var StartFields = []struct {
	Field Field
	Name  string
}{
	{FieldMessageID, "messageId"}, {FieldToolCallID, "toolCallId"}, {FieldToolCallName, "toolCallName"},
	{FieldParentMessageID, "parentMessageId"}, {FieldStepName, "stepName"}, {FieldRole, "role"}, {FieldName, "name"},
	{FieldDescription, "description"}, {FieldSubagent, "subagentRunId"}, {FieldParentSubagent, "parentSubagentRunId"},
	{FieldParentToolCall, "parentToolCallId"},
}

// Apply opens or closes the span of an event.
func (s *Spans) Apply(f *Event) {
	switch f.Type {
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError:
		s.Reset()
	case event.TypeTextMessageStart:
		s.start(f, SpanKey{SpanText, "", string(f.Key(FieldMessageID))})
	case event.TypeTextMessageEnd:
		s.end(SpanKey{SpanText, "", string(f.Key(FieldMessageID))})
	case event.TypeToolCallStart:
		s.start(f, SpanKey{SpanCall, "", string(f.Key(FieldToolCallID))})
	case event.TypeToolCallEnd:
		s.end(SpanKey{SpanCall, "", string(f.Key(FieldToolCallID))})
	case event.TypeReasoningMessageStart:
		s.start(f, SpanKey{SpanReasoning, "", string(f.Key(FieldMessageID))})
	case event.TypeReasoningMessageEnd:
		s.end(SpanKey{SpanReasoning, "", string(f.Key(FieldMessageID))})
	case event.TypeReasoningStart:
		s.start(f, SpanKey{SpanReasoningSpan, "", string(f.Key(FieldMessageID))})
	case event.TypeReasoningEnd:
		s.end(SpanKey{SpanReasoningSpan, "", string(f.Key(FieldMessageID))})
	case event.TypeStepStarted:
		s.start(f, SpanKey{SpanStep, string(f.Key(FieldSubagent)), string(f.Key(FieldStepName))})
	case event.TypeStepFinished:
		s.end(SpanKey{SpanStep, string(f.Key(FieldSubagent)), string(f.Key(FieldStepName))})
	case event.TypeSubagentStarted:
		s.start(f, SpanKey{SpanSubagent, "", string(f.Key(FieldSubagent))})
	case event.TypeSubagentFinished, event.TypeSubagentError:
		s.endSubagent(f)
	}
}

// start opens a span, and stores its start event with only the [StartFields]. A second start of an open span is ignored, except
// for a call.
func (s *Spans) start(f *Event, key SpanKey) {
	existing := s.Open[key]
	if existing != nil && key.Kind != SpanCall {
		return
	}
	b := append([]byte(`{"type":"`), f.Type.String()...)
	b = append(b, '"')
	for _, sf := range StartFields {
		b = jsonbytes.AppendField(b, sf.Name, string(f.Get(sf.Field)))
	}
	if existing != nil { // a call that is started again can have another name
		s.Bytes += len(b) + 1 - len(existing.Start) // 1 is for the closing brace
		existing.Start = string(append(b, '}'))
		return
	}
	s.Put(key, &Span{Seq: s.Seq, Start: string(append(b, '}'))})
}

// Put adds a span as the newest one.
func (s *Spans) Put(key SpanKey, sp *Span) {
	s.Open[key] = sp
	s.Seq = sp.Seq + 1
	s.Bytes += sp.size(key)
}

// size estimates the serialised size of a span: its texts, and 8 bytes for the rest.
func (sp *Span) size(key SpanKey) int {
	return len(key.ID) + len(key.Owner) + len(sp.Start) + len(sp.End) + 8
}

func (s *Spans) end(key SpanKey) {
	if sp := s.Open[key]; sp != nil {
		s.Bytes -= sp.size(key)
		delete(s.Open, key)
	}
}

// endSubagent records the end. Another subagent can still name this one as its parent, and the verifier accepts only a
// parent that was started.
func (s *Spans) endSubagent(f *Event) {
	key := SpanKey{SpanSubagent, "", string(f.Key(FieldSubagent))}
	if sp := s.Open[key]; sp != nil && sp.End == "" {
		sp.End = string(jsonbytes.AppendField([]byte(`{"type":"SUBAGENT_FINISHED"`), "subagentRunId", string(f.Get(FieldSubagent)))) + "}"
		s.Bytes += len(sp.End)
	}
}

// Keys returns the keys of all open spans, in the order in which they were opened.
func (s *Spans) Keys() []SpanKey {
	keys := make([]SpanKey, 0, len(s.Open))
	for k := range s.Open {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b SpanKey) int {
		if s.Open[a].Seq < s.Open[b].Seq {
			return -1
		}
		return 1
	})
	return keys
}

// IsEndedSubagent reports whether the span is only kept because its id stays used.
func (sp *Span) IsEndedSubagent() bool { return sp.End != "" }
