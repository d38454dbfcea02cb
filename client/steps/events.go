package steps

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// members are those of an event. The values are strings, or other values that can always be encoded.
type members map[string]any

// encode makes an event of [members], or of a struct with such fields.
func encode(v any) event.Event {
	raw, err := rawjson.Marshal(v)
	if err != nil {
		panic("steps: " + err.Error()) // values of users are encoded before they come here
	}
	return event.Event{Raw: raw}
}

// spanKind is the beginning of the types of a span's events.
type spanKind string

const (
	textSpan      spanKind = "TEXT_MESSAGE"
	reasoningSpan spanKind = "REASONING_MESSAGE"
	callSpan      spanKind = "TOOL_CALL"
)

// span is a message or a tool call: the events from its START to its END.
type span struct {
	kind spanKind
	id   string
}

func (s span) event(suffix string, m members) event.Event {
	m["type"] = string(s.kind) + "_" + suffix
	if s.kind == callSpan {
		m["toolCallId"] = s.id
	} else {
		m["messageId"] = s.id
	}
	return encode(m)
}

// start returns the START of a message.
func (s span) start() event.Event {
	if s.kind == reasoningSpan {
		return s.event("START", members{"role": "reasoning"})
	}
	return s.event("START", members{"role": "assistant"})
}

func (s span) end() event.Event { return s.event("END", members{}) }

// withdrawal returns the END that removes the span from the transcript.
func (s span) withdrawal() event.Event {
	return s.event("END", members{"metadata": members{event.WithdrawnKey: true}})
}

// resultEvent returns the result of a call. content is encoded as a JSON string. mark is a member of the metadata that
// is true, or it is empty.
func resultEvent(callID string, content any, mark string) event.Event {
	m := members{"messageId": callID + "-result", "role": "tool", "content": content}
	if mark != "" {
		m["metadata"] = members{mark: true}
	}
	e := span{callSpan, callID}.event("RESULT", m)
	e.Header.Type = event.TypeToolCallResult // for checkSize
	return e
}

func errorEvent(e event.RunError) event.Event {
	return encode(members{"type": "RUN_ERROR", "message": e.Message, "code": e.Code})
}

// finishedEvent returns the RUN_FINISHED of a run. Of several interrupts with one id, the last counts.
func finishedEvent(run event.Run, notes []note) event.Event {
	var interrupts []json.RawMessage
	places := map[string]int{}
	var usage []members
	metadata := map[string]json.RawMessage{}
	for _, n := range notes {
		usage = addUsage(usage, n.Usage)
		maps.Copy(metadata, n.Metadata)
		var q Question
		if json.Unmarshal(n.Interrupt, &q) != nil {
			continue // another kind of note
		}
		if at, ok := places[q.ID]; ok {
			interrupts[at] = n.Interrupt
			continue
		}
		places[q.ID] = len(interrupts)
		interrupts = append(interrupts, n.Interrupt)
	}
	m := members{"type": "RUN_FINISHED", "threadId": run.ThreadID, "runId": run.RunID}
	if len(interrupts) > 0 {
		m["outcome"] = members{"type": "interrupt", "interrupts": interrupts}
	}
	if len(usage) > 0 {
		m["usage"] = usage
	}
	if len(metadata) > 0 {
		m["metadata"] = metadata
	}
	return encode(m)
}

// addUsage adds the tokens of one call to the sum for its provider and model.
func addUsage(sums []members, call members) []members {
	if call == nil {
		return sums
	}
	text := func(m members, name string) string { s, _ := m[name].(string); return s }
	at := slices.IndexFunc(sums, func(sum members) bool {
		return text(sum, "provider") == text(call, "provider") && text(sum, "model") == text(call, "model")
	})
	if at < 0 {
		at, sums = len(sums), append(sums, members{})
	}
	for name, value := range call {
		switch v := value.(type) {
		case string:
			sums[at][name] = v
		case float64:
			before, _ := sums[at][name].(float64)
			sums[at][name] = before + v
		}
	}
	return sums
}
