package projection

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file plays a [chatPlan]. The chat notes what it does, and never reads that from a fold.

const reusedCallID = "c"

// chatPlayer is the client and the host of a chat.
type chatPlayer struct {
	plan       chatPlan
	transcript Fold           // the one that the client reads
	runs       []playedRun    // those that have ended
	events     []event.Record // of the open run

	history []chatMessage // what has happened, with the ids of its producers
	unsent  int           // how many messages at the end of history the client has not sent yet
	hostHas []chatMessage // what the host's next snapshot lists
	read    []chatMessage // the transcript after the last run
	loaded  []chatMessage // the first transcript with two calls
}

// playedRun has the events of a run, and all that has happened until its end.
type playedRun struct {
	events  []event.Record
	history []chatMessage
}

// playChat returns the runs of a plan, if the client reads a kind of transcript. At the end, the client asks a question in its own
// way. Then it sends the transcript back with another one.
func playChat(plan chatPlan, kind Kind) []playedRun {
	c := &chatPlayer{plan: plan, transcript: New(kind)}
	for i, call := range plan.Calls {
		if call.NewTurn {
			c.ask()
		}
		if c.events == nil {
			c.startRun(plan.Client)
		}
		c.call(strconv.Itoa(i+1), call)
	}
	for _, client := range []clientInput{plan.Client, sendsTranscript} {
		c.ask()
		c.startRun(client)
	}
	c.finishRun()
	return c.runs
}

func (c *chatPlayer) ask() {
	c.finishRun()
	id := "u" + strconv.Itoa(len(c.history))
	c.clientAdds(chatMessage{id: id, role: "user", content: id})
}

func (c *chatPlayer) clientAdds(m chatMessage) {
	c.history = append(c.history, m)
	c.unsent++
}

func (c *chatPlayer) startRun(client clientInput) {
	input := slices.Clone(c.history[len(c.history)-c.unsent:])
	if calls := callsIn(c.read); client == usesTranscriptIDs && input[0].role == "tool" {
		input[0].resultOf = calls[len(calls)-1].id
	}
	switch client {
	case sendsOwnHistory:
		input = c.history
	case sendsTranscript, usesTranscriptIDs:
		input = slices.Concat(c.read, input)
	case reloadsOnce:
		input = slices.Concat(c.loaded, c.history[min(len(c.loaded), len(c.history)):])
	}
	c.emit(`{"type":"RUN_STARTED","input":{"messages":`, chatJSON(input), `}}`)
	c.unsent, c.hostHas = 0, slices.Clone(c.history)
	if c.plan.Host == repeatsInput {
		c.hostHas = input
	}
}

// call plays the call with a number. Unless all calls are equal, the number is also its arguments and its result.
func (c *chatPlayer) call(number string, plan callPlan) {
	text := number
	if c.plan.Results == allEqual {
		text = "same"
	}
	c.stream("m"+number, text, plan.Parent)
	result := chatMessage{id: c.plan.Results.messageID(number, plan.Result), role: "tool", content: text, resultOf: reusedCallID}
	if plan.Result == fromEvent {
		c.emit(`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"`, result.id, `","content":"`, text, `"}`)
	}
	if plan.Result != fromFrontend {
		c.history, c.hostHas = append(c.history, result), append(c.hostHas, result)
	}
	if plan.Snapshot {
		c.emit(`{"type":"MESSAGES_SNAPSHOT","messages":`, chatJSON(c.hostHas), `}`)
	}
	if plan.Result == fromFrontend {
		c.finishRun()
		c.clientAdds(result)
	}
}

// stream sends the events of a call. ownID is the id for a parent of its own.
func (c *chatPlayer) stream(ownID, arguments string, parent callParent) {
	owner := ownID
	switch parent {
	case noParent:
		owner = reusedCallID
	case previousParent:
		owner = c.history[lastReply(c.history)].id
	}
	if parent == noParent {
		c.emit(`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay"}`)
	} else {
		c.emit(`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"pay","parentMessageId":"`, owner, `"}`)
	}
	c.emit(`{"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":"`, arguments, `"}`)
	c.emit(`{"type":"TOOL_CALL_END","toolCallId":"c"}`)
	for _, list := range []*[]chatMessage{&c.history, &c.hostHas} {
		if parent != previousParent {
			*list = append(*list, chatMessage{id: owner, role: "assistant"})
		}
		m := &(*list)[lastReply(*list)]
		m.calls = append(slices.Clip(m.calls), chatCall{reusedCallID, arguments})
	}
}

func (s resultStyle) messageID(number string, source resultSource) string {
	switch {
	case s == derivedID, s == allEqual:
		return reusedCallID + "-result"
	case s == idOfCall, s == idOfCallInFrontend && source == fromFrontend:
		return reusedCallID
	}
	return "r" + number
}

// finishRun ends the open run, if there is one, and lets the client read the transcript.
func (c *chatPlayer) finishRun() {
	if c.events == nil {
		return
	}
	c.emit(`{"type":"RUN_FINISHED"}`)
	c.runs, c.events = append(c.runs, playedRun{c.events, slices.Clone(c.history)}), nil
	c.read = chatMessages(c.transcript)
	if c.loaded == nil && len(callsIn(c.history)) >= 2 {
		c.loaded = c.read
	}
}

func (c *chatPlayer) emit(parts ...string) {
	record := event.Record{Offset: event.Offset(len(c.events)), Raw: []byte(strings.Join(parts, ""))}
	c.events = append(c.events, record)
	c.transcript.Apply(record)
}

// chatMessage is an AG-UI message. No text in it needs an escape, so it is written and read without encoding/json, which would
// take most of the test's time.
type chatMessage struct {
	id, role, content, resultOf string
	calls                       []chatCall
}

type chatCall struct{ id, arguments string }

func lastReply(list []chatMessage) int {
	at := len(list) - 1
	for list[at].role != "assistant" {
		at--
	}
	return at
}

func callsIn(list []chatMessage) (calls []chatCall) {
	for _, m := range list {
		calls = append(calls, m.calls...)
	}
	return calls
}

func chatJSON(list []chatMessage) string {
	messages := make([]string, len(list))
	for i, m := range list {
		rest := `"content":"` + m.content + `"`
		switch m.role {
		case "tool":
			rest += `,"toolCallId":"` + m.resultOf + `"`
		case "assistant":
			calls := make([]string, len(m.calls))
			for j, c := range m.calls {
				calls[j] = fmt.Sprintf(`{"id":"%s","function":{"name":"pay","arguments":"%s"}}`, c.id, c.arguments)
			}
			rest = `"toolCalls":[` + strings.Join(calls, ",") + `]`
		}
		messages[i] = `{"id":"` + m.id + `","role":"` + m.role + `",` + rest + `}`
	}
	return "[" + strings.Join(messages, ",") + "]"
}

func chatMessages(transcript Fold) (list []chatMessage) {
	messages := scan.Elements(transcript.AppendJSON(nil))
	for raw, ok := messages.Next(); ok; raw, ok = messages.Next() {
		m := chatMessage{id: textField(raw, "id"), role: textField(raw, "role")}
		m.content, m.resultOf = textField(raw, "content"), textField(raw, "toolCallId")
		calls := scan.Elements(scan.Field(raw, "toolCalls"))
		for c, ok := calls.Next(); ok; c, ok = calls.Next() {
			m.calls = append(m.calls, chatCall{textField(c, "id"), textField(scan.Field(c, "function"), "arguments")})
		}
		list = append(list, m)
	}
	return list
}

func textField(object []byte, name string) string {
	return jsonbytes.GoString(scan.Field(object, name))
}
