package conversation

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
)

// This file writes the interrupts of a thread and the runs that decide about them. It records what each call has really done.

// request is an interrupt with the calls that it asks about.
type request struct {
	id    string
	calls []openCall
	run   int // the index of the run that has asked
}

// raise ends the run, with interrupts if some calls need an approval.
func (w *threadWriter) raise(calls []openCall) (requests []request) {
	var interrupts []object
	perInterrupt := 1
	if w.Reviews {
		perInterrupt = max(1, len(calls))
	}
	for raised := range slices.Chunk(calls, perInterrupt) {
		r := request{w.unique("interrupt"), raised, len(w.out.Runs) - 1}
		if w.ReusesInterruptIDs {
			r.id = fmt.Sprint("interrupt-", len(requests))
		}
		w.setOutcome(w.ignored[r.id], event.CallDenied) // nobody can approve them any more
		w.setOutcome(raised, event.CallWaiting)
		delete(w.ignored, r.id)
		requests, interrupts = append(requests, r), append(interrupts, w.interruptOf(r))
	}
	w.finishRun(interrupts)
	return requests
}

func (w *threadWriter) interruptOf(r request) object {
	if !w.Reviews {
		return object{"id": r.id, "reason": "tool_approval", "toolCallId": r.calls[0].id}
	}
	var actions []object
	for _, call := range r.calls {
		actions = append(actions, object{"name": call.Executor, "args": json.RawMessage(w.out.Calls[call.index].Arguments)})
	}
	return object{"id": r.id, "reason": "input_required", "message": encode(object{"action_requests": actions, "review_configs": []object{}})}
}

// decide writes the runs that follow some requests. The last one stays open. newMessages are for the input of the first.
func (w *threadWriter) decide(requests []request, course Course, newMessages []object) {
	var calls []openCall
	for _, r := range requests {
		calls = append(calls, r.calls...)
	}
	resume := func(approved bool) {
		w.startRun(newMessages, w.decisions(requests, approved))
		newMessages = nil
	}
	switch course {
	case Ignored:
		w.startRun(append(newMessages, w.userMessage(false)), nil)
		w.ignore(requests)
	case Denied:
		resume(false)
		w.deny(calls, event.CallDenied)
	case PaidThenDenied:
		resume(true)
		w.execute(calls)
		w.failRun()
		resume(false)
	case CutOffThenApproved:
		resume(true)
		w.cutOff(calls)
		resume(true)
		w.execute(calls)
	case CutOffThenDenied:
		resume(true)
		w.cutOff(calls)
		resume(false)
		w.deny(calls, event.CallInterrupted)
	case DeniedThenApproved:
		resume(false)
		denials := w.deny(calls, event.CallDenied)
		w.failRun()
		resume(true)
		w.replaceDenials(calls, denials)
	default:
		resume(true)
		w.execute(calls)
	}
}

func (w *threadWriter) decisions(requests []request, approved bool) (decisions []object) {
	for _, r := range requests {
		payload := object{"approved": approved}
		if w.Reviews {
			each := object{"type": map[bool]string{true: "approve", false: "reject"}[approved]}
			payload = object{"decisions": slices.Repeat([]object{each}, len(r.calls))}
		}
		decision := object{"interruptId": r.id, "status": "resolved", "payload": payload}
		if w.ReusesInterruptIDs {
			decision["metadata"] = object{event.AskedByKey: fmt.Sprint(w.runIDPrefix, r.run)}
		}
		decisions = append(decisions, decision)
	}
	return decisions
}

func (w *threadWriter) execute(calls []openCall) {
	for _, call := range calls {
		if w.StreamsAgain {
			w.streamCall(call)
		}
		w.sendResult(call)
	}
}

// deny closes calls with a denial, and returns the messages that say so.
func (w *threadWriter) deny(calls []openCall, outcome event.CallOutcome) (denials []object) {
	for _, call := range calls {
		if w.StreamsAgain {
			w.streamCall(call)
		}
		denials = append(denials, w.close(call, "The user has said no.", object{"denied": w.MarksDenials}, outcome))
	}
	return denials
}

// close gives a call a result that is not from its tool.
func (w *threadWriter) close(call openCall, content string, metadata object, outcome event.CallOutcome) object {
	made := &w.out.Calls[call.index]
	made.Result, made.ResultRun, made.Outcome = content, len(w.out.Runs)-1, outcome
	result := w.addResultMessage(call, content, metadata)
	w.publish(call, result)
	return result
}

// replaceDenials executes calls that an earlier run has denied.
func (w *threadWriter) replaceDenials(calls []openCall, denials []object) {
	for i, call := range calls {
		result := w.addResult(call, len(w.out.Runs)-1)
		w.messages = w.messages[:len(w.messages)-1]
		denials[i]["content"], denials[i]["metadata"] = result["content"], result["metadata"]
		w.sendResultEvent(call, denials[i])
	}
}

func (w *threadWriter) ignore(requests []request) {
	for _, r := range requests {
		if !w.ClosesIgnored {
			w.ignored[r.id] = r.calls
			w.leaveOpen(r.calls)
			continue
		}
		for _, call := range r.calls {
			w.close(call, `{"status":"interrupted","reason":"not_answered"}`, object{"interrupted": true}, event.CallDenied)
		}
	}
}

// cutOff fails the run inside the tools of some calls.
func (w *threadWriter) cutOff(calls []openCall) {
	for _, call := range calls {
		w.out.Executed = append(w.out.Executed, call.index)
	}
	w.setOutcome(calls, event.CallInterrupted)
	w.failRun()
}

func (w *threadWriter) failRun() { w.send("RUN_ERROR", object{"message": "the model has failed"}) }

func (w *threadWriter) leaveOpen(calls []openCall) {
	for _, call := range calls {
		w.leftOpen[call.id] = call
	}
}

// reuseCallID returns id for a new call. If an open call of the same tool has it, nobody could tell the two apart, so the new call
// keeps its own id.
func (w *threadWriter) reuseCallID(id string, call openCall) string {
	earlier, isOpen := w.leftOpen[id]
	if !isOpen {
		return id
	}
	if earlier.Executor == call.Executor {
		return call.id
	}
	delete(w.leftOpen, id)
	if made := &w.out.Calls[earlier.index]; made.Outcome == event.CallWaiting {
		made.Outcome = event.CallDenied // its approval would be rejected
	}
	return id
}

func (w *threadWriter) setOutcome(calls []openCall, outcome event.CallOutcome) {
	for _, call := range calls {
		w.out.Calls[call.index].Outcome = outcome
	}
}
