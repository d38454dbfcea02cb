package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/tidwall/gjson"
)

// exchange is a request to the scripted provider. The test writes its response.
type exchange struct {
	http.ResponseWriter
	request  gjson.Result
	isClaude bool
	blocks   int
	done     chan struct{}
}

// provider passes each request to the test.
type provider chan *exchange

func (p provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the test notices a short one
	w.Header().Set("Content-Type", "text/event-stream")
	x := &exchange{ResponseWriter: w, request: gjson.ParseBytes(body), isClaude: strings.HasSuffix(r.URL.Path, "/messages"), done: make(chan struct{})}
	select {
	case p <- x:
		<-x.done
	case <-r.Context().Done():
	}
}

// heard returns the conversation of the request, with one line for each text, thought, call and result.
func (x *exchange) heard() (lines []string) {
	add := func(of gjson.Result, kind string, paths ...string) {
		for _, path := range paths {
			if value := of.Get(path); value.IsArray() {
				kind += " " + value.Get("0.text").Str
			} else {
				kind += " " + value.String()
			}
		}
		lines = append(lines, kind)
	}
	if x.isClaude {
		add(x.request, "system", "system")
	}
	for _, m := range x.request.Get("messages").Array() {
		for _, block := range m.Get("content").Array() {
			switch role, kind := m.Get("role").Str, block.Get("type").Str; {
			case role == "tool":
				add(m, "result", "tool_call_id", "content")
			case kind == "tool_result":
				add(block, "result", "tool_use_id", "content")
			case kind == "tool_use":
				add(block, "call", "id", "name", "input")
			case kind == "thinking":
				add(block, kind, "thinking", "signature")
			case kind == "redacted_thinking":
				add(block, kind, "data")
			case kind == "text":
				add(block, role, "text")
			default:
				add(m, role, "content")
			}
		}
		for _, c := range m.Get("tool_calls").Array() {
			add(c, "call", "id", "function.name", "function.arguments")
		}
	}
	return lines
}

// say begins the reply. It returns the lines that later requests must have for it.
func (x *exchange) say(text string) []string {
	if !x.isClaude {
		x.chunk(object{"role": "assistant", "content": text}, nil)
		return []string{"assistant " + text}
	}
	x.send(object{"type": "message_start", "message": object{"id": text, "type": "message", "role": "assistant", "content": []any{}}})
	x.block(object{"type": "thinking", "thinking": ""},
		object{"type": "thinking_delta", "thinking": "about-" + text}, object{"type": "signature_delta", "signature": "signed-" + text})
	x.block(object{"type": "redacted_thinking", "data": "hidden-" + text})
	x.block(object{"type": "text", "text": ""}, object{"type": "text_delta", "text": text})
	return []string{"thinking about-" + text + " signed-" + text, "redacted_thinking hidden-" + text, "assistant " + text}
}

// finish ends the reply with calls, and returns their lines.
func (x *exchange) finish(calls []call) (lines []string) {
	for i, c := range calls {
		lines = append(lines, "call "+c.ID+" "+c.Name+" "+c.Arguments)
		if x.isClaude {
			x.block(object{"type": "tool_use", "id": c.ID, "name": c.Name, "input": object{}}, object{"type": "input_json_delta", "partial_json": c.Arguments})
		} else {
			x.chunk(object{"tool_calls": []object{{"index": i, "id": c.ID, "type": "function", "function": object{"name": c.Name, "arguments": c.Arguments}}}}, nil)
		}
	}
	if x.isClaude {
		x.send(object{"type": "message_delta", "delta": object{"stop_reason": "end_turn"}})
		x.send(object{"type": "message_stop"})
	} else {
		x.chunk(object{}, "stop")
		fmt.Fprint(x, "data: [DONE]\n\n")
	}
	return lines
}

func (x *exchange) chunk(delta object, finishReason any) {
	x.send(object{"id": "answer", "choices": []object{{"index": 0, "delta": delta, "finish_reason": finishReason}}})
}

func (x *exchange) block(start object, deltas ...object) {
	x.send(object{"type": "content_block_start", "index": x.blocks, "content_block": start})
	for _, delta := range deltas {
		x.send(object{"type": "content_block_delta", "index": x.blocks, "delta": delta})
	}
	x.send(object{"type": "content_block_stop", "index": x.blocks})
	x.blocks++
}

func (x *exchange) send(e object) {
	if x.isClaude {
		fmt.Fprintf(x, "event: %s\n", e["type"])
	}
	data, _ := json.Marshal(e) // it has only texts and numbers
	fmt.Fprintf(x, "data: %s\n\n", data)
	x.ResponseWriter.(http.Flusher).Flush()
}
