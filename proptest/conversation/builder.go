package conversation

import (
	"encoding/json"
	"fmt"
	"strings"
)

type object = map[string]any

// builder collects the events of a run, and beside them what readers must get.
type builder struct {
	server      Server
	userMessage object

	events   []string
	messages []object
	tools    []object
	state    object
}

func (b *builder) turn(number int, t Turn) {
	if len(t.Reasoning) > 0 {
		b.reason(fmt.Sprint("reasoning-", number), t.Reasoning)
	}
	if len(t.Reply) > 0 || len(t.Calls) > 0 {
		message := b.assistant(fmt.Sprint("answer-", number))
		if len(t.Reply) > 0 {
			b.reply(message, t.Reply, t.Chunked)
		}
		b.callInParallel(message, t.Calls, t.Order)
	}
	if len(t.Snapshot) > 0 {
		b.state = object{"title": t.Snapshot.whole(), "notes": []any{}}
		b.send("STATE_SNAPSHOT", object{"snapshot": b.state})
	}
	if len(t.Note) > 0 {
		b.note(t.Note)
	}
}

func (b *builder) reason(id string, text Text) {
	b.send("REASONING_START", object{"messageId": id})
	b.send("REASONING_MESSAGE_START", object{"messageId": id, "role": "reasoning"})
	b.sendText("REASONING_MESSAGE_CONTENT", id, text)
	b.send("REASONING_MESSAGE_END", object{"messageId": id})
	b.send("REASONING_END", object{"messageId": id})
	b.messages = append(b.messages, object{"id": id, "role": "reasoning", "content": text.whole()})
}

// assistant adds an empty message to the transcript. The caller fills it.
func (b *builder) assistant(id string) object {
	message := object{"id": id, "role": "assistant"}
	b.messages = append(b.messages, message)
	return message
}

func (b *builder) reply(message object, text Text, chunked bool) {
	id := message["id"].(string)
	message["content"] = text.whole()
	if chunked {
		b.sendText("TEXT_MESSAGE_CHUNK", id, text)
		return
	}
	b.send("TEXT_MESSAGE_START", object{"messageId": id, "role": "assistant"})
	b.sendText("TEXT_MESSAGE_CONTENT", id, text)
	b.send("TEXT_MESSAGE_END", object{"messageId": id})
}

// note appends to a list, so that the state shows a delta that was applied twice.
func (b *builder) note(text Text) {
	patch := []object{{"op": "add", "path": "/notes/-", "value": text.whole()}}
	notes, exists := b.state["notes"].([]any)
	if !exists {
		patch = []object{{"op": "add", "path": "/notes", "value": []any{}}, patch[0]}
	}
	b.send("STATE_DELTA", object{"delta": patch})
	b.state["notes"] = append(notes, text.whole())
}

func (b *builder) sendText(eventType, id string, text Text) {
	for _, delta := range text {
		b.send(eventType, object{"messageId": id, "delta": quote(delta)})
	}
}

func (b *builder) send(eventType string, members object) {
	members["type"] = eventType
	b.events = append(b.events, encode(members))
}

func (t Text) whole() json.RawMessage { return quote(strings.Join(t, "")) }

func quote(body string) json.RawMessage { return json.RawMessage(`"` + body + `"`) }

func encode(v any) string {
	raw, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(raw)
}
