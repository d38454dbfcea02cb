package projection

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// thinkingConverter converts the THINKING_* events of agents before AG-UI 1.0 to reasoning events, as AG-UI's own client library
// does. They have no ids, and that library creates random ones. Here they are numbered within their run.
type thinkingConverter struct {
	spans, messages spanCounter
}

// spanCounter numbers spans that have no id. A span is what lies between a start event and its end event.
type spanCounter struct {
	begun uint64
	open  bool
}

func (n *spanCounter) begin() uint64 {
	n.begun++
	n.open = true
	return n.begun
}

// current returns the number of the open span. If none is open, it returns a number that is not used yet.
func (n *spanCounter) current() uint64 {
	if n.open {
		return n.begun
	}
	return n.begun + 1
}

func (n *spanCounter) end() uint64 {
	number := n.current()
	n.open = false
	return number
}

// convert replaces a THINKING_* event in f. It returns false for any other event.
func (t *thinkingConverter) convert(f *eventFields) bool {
	switch f.typ {
	case event.TypeThinkingStart:
		return f.convertTo(event.TypeReasoningStart, "thinking-span-", t.spans.begin())
	case event.TypeThinkingEnd:
		return f.convertTo(event.TypeReasoningEnd, "thinking-span-", t.spans.end())
	case event.TypeThinkingTextMessageStart:
		return f.convertTo(event.TypeReasoningMessageStart, "thinking-", t.messages.begin())
	case event.TypeThinkingTextMessageContent:
		return f.convertTo(event.TypeReasoningMessageContent, "thinking-", t.messages.current())
	case event.TypeThinkingTextMessageEnd:
		return f.convertTo(event.TypeReasoningMessageEnd, "thinking-", t.messages.end())
	}
	return false
}

// convertTo gives the event another type, and a messageId that consists of prefix and number. It always returns true.
func (f *eventFields) convertTo(typ event.Type, prefix string, number uint64) bool {
	raw := append([]byte(`{"type":"`), typ.String()...)
	raw = append(append(raw, `","messageId":"`...), prefix...)
	raw = append(strconv.AppendUint(raw, number, 10), '"')
	if typ == event.TypeReasoningMessageStart {
		raw = append(raw, `,"role":"reasoning"`...)
	}
	raw = jsonbytes.AppendField(raw, "delta", string(f.get(fDelta)))
	raw = jsonbytes.AppendField(raw, "subagentRunId", string(f.get(fSubagent)))
	raw = jsonbytes.AppendField(raw, "metadata", string(f.get(fMetadata)))
	f.parse(append(raw, '}'))
	return true
}
