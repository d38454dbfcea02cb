package event

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// AG-UI ignores the fields and parts that it does not know. So a message in OpenAI's form can be valid, and still lose its calls
// or its pictures. [ParseEvent] does not report that, because it also reads stored events, whose meaning must not change.

// FlagLostCalls gives a new event a flaw if it lists a message with calls in tool_calls and none in toolCalls. A strict run then
// rejects the event. isStored names the messages that do not count, because the conversation has them already. It can be nil.
func (e *Event) FlagLostCalls(isStored func(messageID string) bool) {
	if e.Header.Type != TypeRunStarted && e.Header.Type != TypeMessagesSnapshot || !bytes.Contains(e.Raw, []byte(`"tool_calls"`)) {
		return
	}
	for path, message := range e.listedMessages() {
		if !hasElements(scan.Field(message, "tool_calls")) || hasElements(scan.Field(message, "toolCalls")) {
			continue
		}
		if isStored == nil || !isStored(scan.TextField(message, "id")) {
			e.Header.flaw(path + ".toolCalls is missing" + openAIAdvice)
			return
		}
	}
}

// LostPart describes the first part of a user's message that neither readers nor models would get. It returns "" if there is none.
func (e *Event) LostPart() string {
	for path, message := range e.listedMessages() {
		if scan.TextField(message, "role") != "user" {
			continue
		}
		parts := scan.Elements(scan.Field(message, "content"))
		for part, ok := parts.Next(); ok; part, ok = parts.Next() {
			if !isKnownPart(part) {
				return fmt.Sprintf(`%s has a part that AG-UI does not know, with the type %q; write a picture as `+
					`{"type":"image","source":{"type":"url","value":URL}}`, path, scan.TextField(part, "type"))
			}
		}
	}
	return ""
}

func isKnownPart(part []byte) bool {
	kind, source := scan.TextField(part, "type"), scan.Field(part, "source")
	if slices.Contains([]string{"", "text", "binary"}, kind) { // a part without a type is a flaw already
		return true
	}
	return messagePart.kinds[kind] != nil && source != nil && partSource.kinds[scan.TextField(source, "type")] != nil
}

// listedMessages yields the messages in the input of a RUN_STARTED or in a MESSAGES_SNAPSHOT, each with its path in the event.
func (e *Event) listedMessages() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		path, parent := "messages", e.Raw
		switch e.Header.Type {
		case TypeRunStarted:
			path, parent = "input.messages", scan.Field(e.Raw, "input")
		case TypeMessagesSnapshot:
		default:
			return
		}
		messages := scan.Elements(scan.Field(parent, "messages"))
		for i := 0; ; i++ {
			if message, ok := messages.Next(); !ok || !yield(fmt.Sprintf("%s[%d]", path, i), message) {
				return
			}
		}
	}
}

func hasElements(list []byte) bool {
	elements := scan.Elements(list)
	_, ok := elements.Next()
	return ok
}
