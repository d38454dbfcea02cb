package projection

import (
	"strconv"

	"github.com/runlog/runlog/event"
)

// thinking converts the THINKING_* events of agents before AG-UI 1.0 to reasoning events, as the published client does.
// They have no ids, and the client creates random ones. Here they are numbered within their run.
type thinking struct {
	spans, messages tally
}

// tally numbers things that have a start and an end, but no id.
type tally struct {
	begun uint64
	open  bool
}

func (n *tally) begin() uint64 {
	n.begun++
	n.open = true
	return n.begun
}

// present returns the number of the open one. If none is open, it returns a number that is not used yet.
func (n *tally) present() uint64 {
	if n.open {
		return n.begun
	}
	return n.begun + 1
}

func (n *tally) end() uint64 {
	number := n.present()
	n.open = false
	return number
}

// take converts an event. It returns false if the event needs no conversion.
func (t *thinking) take(f *fields) bool {
	switch f.typ {
	case event.TypeThinkingStart:
		return f.become(event.TypeReasoningStart, "thinking-span-", t.spans.begin())
	case event.TypeThinkingEnd:
		return f.become(event.TypeReasoningEnd, "thinking-span-", t.spans.end())
	case event.TypeThinkingTextMessageStart:
		return f.become(event.TypeReasoningMessageStart, "thinking-", t.messages.begin())
	case event.TypeThinkingTextMessageContent:
		return f.become(event.TypeReasoningMessageContent, "thinking-", t.messages.present())
	case event.TypeThinkingTextMessageEnd:
		return f.become(event.TypeReasoningMessageEnd, "thinking-", t.messages.end())
	}
	return false
}

// become changes the event to another type.
func (f *fields) become(typ event.Type, prefix string, number uint64) bool {
	raw := append([]byte(`{"type":"`), typ.String()...)
	raw = append(append(raw, `","messageId":"`...), prefix...)
	raw = append(strconv.AppendUint(raw, number, 10), '"')
	if typ == event.TypeReasoningMessageStart {
		raw = append(raw, `,"role":"reasoning"`...)
	}
	raw = appendMember(raw, "delta", string(f.get(fDelta)))
	raw = appendMember(raw, "subagentRunId", string(f.get(fSubagent)))
	raw = appendMember(raw, "metadata", string(f.get(fMetadata)))
	f.parse(append(raw, '}'))
	return true
}
