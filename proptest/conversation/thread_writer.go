package conversation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
)

// threadWriter collects the runs of a thread, and beside them what readers must learn.
type threadWriter struct {
	Habits
	ApprovalHabits
	out      WrittenThread
	messages []object // as the client has them
	numbers  int      // makes ids and texts differ

	runIDPrefix string

	leftOpen map[string]openCall   // the calls that get no result, by their ids
	ignored  map[string][]openCall // by the id of their interrupt

	lastWait      WrittenThread // out at the end of the last run that has waited
	lastWaitCalls []MadeCall
}

// openCall is a call without a result.
type openCall struct {
	ThreadCall
	id, parent string
	index      int // in [WrittenThread.Calls]
}

// Write returns the thread's events and facts.
func (t Thread) Write() WrittenThread {
	w := &threadWriter{
		Habits: t.Habits, ApprovalHabits: t.Approvals, out: WrittenThread{Lenient: t.Habits.NoMessageIDs},
		runIDPrefix: t.RunIDPrefix, leftOpen: map[string]openCall{}, ignored: map[string][]openCall{},
	}
	for _, exchange := range t.Exchanges {
		w.exchange(exchange)
	}
	if t.Abandoned && w.lastWaitCalls != nil {
		w.lastWait.Calls = w.lastWaitCalls
		return w.lastWait
	}
	return w.out
}

func (w *threadWriter) exchange(exchange Exchange) {
	w.startRun([]object{w.userMessage(exchange.SaysYes)}, nil)
	for _, reply := range exchange.Replies {
		if w.reply(reply); reply.Course == CutOff {
			return
		}
	}
	w.say()
	w.finishRun(nil)
}

func (w *threadWriter) reply(reply Reply) {
	var message object
	if reply.HasText {
		message = w.say()
	}
	var calls []openCall
	for i, call := range reply.Calls {
		if w.NoParents || w.NoMessageIDs {
			message = nil
		}
		var open openCall
		open, message = w.makeCall(call, i, message)
		calls = append(calls, open)
	}
	if reply.Course == CutOff {
		w.cutOff(calls)
		w.leaveOpen(calls)
		return
	}
	var approvals, ofFrontend []openCall
	for _, call := range calls {
		switch call.Executor {
		case AtOnce:
			w.sendResult(call)
		case AfterApproval:
			approvals = append(approvals, call)
		case InFrontend:
			ofFrontend = append(ofFrontend, call)
		}
	}
	if len(approvals)+len(ofFrontend) > 0 {
		w.waitFor(approvals, ofFrontend, reply)
	}
}

// waitFor ends the run, and begins the one that has the results.
func (w *threadWriter) waitFor(approvals, ofFrontend []openCall, reply Reply) {
	requests := w.raise(approvals)
	w.lastWait, w.lastWaitCalls = w.out, slices.Clone(w.out.Calls)
	if reply.Aside && len(approvals) == 0 {
		w.startRun([]object{w.userMessage(false)}, nil)
		w.say()
		w.finishRun(nil)
	}
	var results []object
	for _, call := range ofFrontend {
		results = append(results, w.addResult(call, len(w.out.Runs)))
	}
	if len(approvals) == 0 {
		w.startRun(results, nil)
		return
	}
	w.decide(requests, reply.Course, results)
}

func (w *threadWriter) startRun(newMessages, decisions []object) {
	if w.WholeHistory {
		newMessages = w.messages
	}
	input := object{"messages": w.listed(newMessages)}
	if decisions != nil {
		input["resume"] = decisions
	}
	w.out.Runs = append(w.out.Runs, nil)
	w.send("RUN_STARTED", object{"input": input})
}

func (w *threadWriter) finishRun(interrupts []object) {
	if w.Snapshots {
		w.send("MESSAGES_SNAPSHOT", object{"messages": w.listed(w.messages)})
	}
	finished := object{}
	if interrupts != nil {
		finished["outcome"] = object{"type": "interrupt", "interrupts": interrupts}
	}
	w.send("RUN_FINISHED", finished)
}

func (w *threadWriter) userMessage(saysYes bool) object {
	text := "yes"
	if !saysYes {
		text = w.unique("request")
	}
	return w.addText("user", text)
}

func (w *threadWriter) say() object {
	message := w.addText("assistant", w.unique("reply"))
	w.send("TEXT_MESSAGE_START", object{"messageId": message["id"], "role": "assistant"})
	w.send("TEXT_MESSAGE_CONTENT", object{"messageId": message["id"], "delta": message["content"]})
	w.send("TEXT_MESSAGE_END", object{"messageId": message["id"]})
	return message
}

func (w *threadWriter) addText(role, text string) object {
	message := object{"id": w.unique("message"), "role": role, "content": text}
	w.messages, w.out.Texts = append(w.messages, message), append(w.out.Texts, Said{role, text})
	return message
}

// makeCall streams call number i of a reply. If message is nil, it adds one. It returns the message that has the call.
func (w *threadWriter) makeCall(call ThreadCall, i int, message object) (openCall, object) {
	open := openCall{ThreadCall: call, id: w.unique("call"), index: len(w.out.Calls)}
	if w.ReusesCallIDs {
		open.id = w.reuseCallID(fmt.Sprint("call_", i), open)
	}
	namesParent := !w.NoParents && !w.NoMessageIDs
	if message == nil {
		message = object{"id": open.id, "role": "assistant"}
		if w.messages = append(w.messages, message); namesParent {
			message["id"] = w.unique("message")
		}
	}
	if namesParent {
		open.parent = message["id"].(string)
	}
	made := MadeCall{Name: string(call.Executor), Arguments: encode(object{"n": open.index}), Run: len(w.out.Runs) - 1, ResultRun: -1}
	made.Outcome = event.CallOpen
	w.out.Calls = append(w.out.Calls, made)
	calls, _ := message["toolCalls"].([]object)
	message["toolCalls"] = append(calls, object{"id": open.id, "type": "function", "function": object{"name": made.Name, "arguments": made.Arguments}})
	w.streamCall(open)
	return open, message
}

func (w *threadWriter) streamCall(call openCall) {
	start := object{"toolCallId": call.id, "toolCallName": call.Executor}
	if call.parent != "" {
		start["parentMessageId"] = call.parent
	}
	w.send("TOOL_CALL_START", start)
	if !w.Snapshots || !w.NoArgsEvents {
		w.send("TOOL_CALL_ARGS", object{"toolCallId": call.id, "delta": w.out.Calls[call.index].Arguments})
	}
	w.send("TOOL_CALL_END", object{"toolCallId": call.id})
}

func (w *threadWriter) sendResult(call openCall) {
	w.publish(call, w.addResult(call, len(w.out.Runs)-1))
}

func (w *threadWriter) publish(call openCall, result object) {
	if w.Snapshots && w.NoResultEvents {
		// Otherwise the next call with this id would continue this one.
		w.send("MESSAGES_SNAPSHOT", object{"messages": w.listed(w.messages)})
		return
	}
	w.sendResultEvent(call, result)
}

func (w *threadWriter) sendResultEvent(call openCall, result object) {
	w.send("TOOL_CALL_RESULT", object{
		"messageId": result["id"], "toolCallId": call.id, "content": result["content"], "metadata": result["metadata"],
	})
}

// addResult gives a call its result in a run. Many results are equal, as those of a confirmation are.
func (w *threadWriter) addResult(call openCall, run int) object {
	made := &w.out.Calls[call.index]
	made.Result, made.Failed, made.ResultRun = "done", call.Fails, run
	if call.Fails || call.index%3 == 0 {
		made.Result = w.unique("result")
	}
	if made.Outcome = event.CallSucceeded; call.Fails {
		made.Outcome = event.CallFailed
	}
	w.out.Executed = append(w.out.Executed, call.index)
	return w.addResultMessage(call, made.Result, object{"failed": call.Fails})
}

func (w *threadWriter) addResultMessage(call openCall, content string, metadata object) object {
	result := object{"id": w.unique("message"), "role": "tool", "toolCallId": call.id, "content": content, "metadata": metadata}
	if w.ResultHasCallID {
		result["id"] = call.id
	}
	w.messages = append(w.messages, result)
	return result
}

// listed returns messages as an input or a snapshot has them.
func (w *threadWriter) listed(messages []object) []object {
	list := []object{}
	for _, message := range messages {
		if message = maps.Clone(message); w.NoMessageIDs {
			delete(message, "id")
		}
		list = append(list, message)
	}
	return list
}

func (w *threadWriter) send(eventType string, fields object) {
	if fields["type"] = eventType; w.NoMessageIDs {
		delete(fields, "messageId")
	}
	run := &w.out.Runs[len(w.out.Runs)-1]
	*run = append(*run, encode(fields))
}

func (w *threadWriter) unique(kind string) string {
	w.numbers++
	return fmt.Sprint(kind, w.numbers)
}
