package agui

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// ThinkingConverter converts the THINKING_* events of agents before AG-UI 1.0 to reasoning events, as AG-UI's own client library
// does. They have no ids, and that library creates random ones. Here they are numbered within their run.
type ThinkingConverter struct {
	Spans, Messages SpanCounter
}

// SpanCounter numbers spans that have no id. A span is what lies between a start event and its end event.
type SpanCounter struct {
	Begun uint64
	Open  bool
}

func (n *SpanCounter) begin() uint64 {
	n.Begun++
	n.Open = true
	return n.Begun
}

// current returns the number of the open span. If none is open, it returns a number that is not used yet.
func (n *SpanCounter) current() uint64 {
	if n.Open {
		return n.Begun
	}
	return n.Begun + 1
}

func (n *SpanCounter) end() uint64 {
	number := n.current()
	n.Open = false
	return number
}

// Convert replaces a THINKING_* event in f. It returns false for any other event.
func (t *ThinkingConverter) Convert(f *Event) bool {
	switch f.Type {
	case event.TypeThinkingStart:
		return f.convertTo(event.TypeReasoningStart, "thinking-span-", t.Spans.begin())
	case event.TypeThinkingEnd:
		return f.convertTo(event.TypeReasoningEnd, "thinking-span-", t.Spans.end())
	case event.TypeThinkingTextMessageStart:
		return f.convertTo(event.TypeReasoningMessageStart, "thinking-", t.Messages.begin())
	case event.TypeThinkingTextMessageContent:
		return f.convertTo(event.TypeReasoningMessageContent, "thinking-", t.Messages.current())
	case event.TypeThinkingTextMessageEnd:
		return f.convertTo(event.TypeReasoningMessageEnd, "thinking-", t.Messages.end())
	}
	return false
}

// convertTo gives the event another type, and a messageId that consists of prefix and number. It always returns true.
func (f *Event) convertTo(typ event.Type, prefix string, number uint64) bool {
	raw := append([]byte(`{"type":"`), typ.String()...)
	raw = append(append(raw, `","messageId":"`...), prefix...)
	raw = append(strconv.AppendUint(raw, number, 10), '"')
	if typ == event.TypeReasoningMessageStart {
		raw = append(raw, `,"role":"reasoning"`...)
	}
	raw = jsonbytes.AppendField(raw, "delta", string(f.Get(FieldDelta)))
	raw = jsonbytes.AppendField(raw, "subagentRunId", string(f.Get(FieldSubagent)))
	raw = jsonbytes.AppendField(raw, "metadata", string(f.Get(FieldMetadata)))
	f.Parse(append(raw, '}'))
	return true
}
