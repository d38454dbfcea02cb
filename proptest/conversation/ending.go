package conversation

import "encoding/json"

// Ending is the way in which a run ends.
type Ending string

// With these endings, the host sends the terminal event.
const (
	Completed Ending = "completed"
	Waiting   Ending = "waiting" // a last call needs an approval
	Cancelled Ending = "cancelled"
	Failed    Ending = "failed" // in the middle of a last call
)

// With these endings, the events stop in the middle of a last call. The cluster closes the call and ends the run.
const (
	HostLost      Ending = "host lost"
	CancelIgnored Ending = "cancel ignored"
	TimedOut      Ending = "timed out"
)

// Endings lists all endings, the simplest first.
var Endings = []Ending{Completed, Waiting, Cancelled, Failed, HostLost, CancelIgnored, TimedOut}

// end sends the last events, and returns [Run.Terminal].
func (b *builder) end(ending Ending) object {
	cancelled := object{"type": "cancelled"}
	switch ending {
	case Completed:
		result := json.Number("12345678901234567890")
		b.send("RUN_FINISHED", object{"result": result})
		return object{"status": "completed", "result": result}
	case Waiting:
		call := b.startLastCall()
		call["status"], call["outcome"] = "pending", "waiting"
		outcome := object{"type": "interrupt", "interrupts": []object{{"id": "approval", "reason": "tool_call", "toolCallId": lastCall}}}
		b.send("TOOL_CALL_END", object{"toolCallId": lastCall})
		b.send("RUN_FINISHED", object{"outcome": outcome})
		return object{"status": "waiting", "outcome": outcome}
	case Cancelled:
		b.send("RUN_FINISHED", object{"outcome": cancelled})
		return object{"status": "cancelled", "outcome": cancelled}
	case Failed:
		b.startLastCall()
		b.send("RUN_ERROR", object{"message": "the model is overloaded", "code": "overloaded"})
		return object{"status": "failed", "code": "overloaded"}
	case HostLost:
		b.abandonLastCall("host_lost")
		return object{"status": "lost", "code": "host_lost"}
	case CancelIgnored:
		b.abandonLastCall("cancelled")
		return object{"status": "cancelled", "outcome": cancelled}
	case TimedOut:
		b.abandonLastCall("timeout")
		return object{"status": "failed", "code": "run_timeout"}
	}
	panic("unknown ending: " + ending)
}

const lastCall = "last-call"

func (b *builder) startLastCall() (entry object) {
	return b.startCall(b.assistant("last-answer"), lastCall, nil)
}

// abandonLastCall expects the result that docs/reference/events.md#when-the-cluster-ends-a-run describes.
func (b *builder) abandonLastCall(reason string) {
	result := Text{`{\"status\":\"interrupted\",\"reason\":\"` + reason + `\"}`}
	b.expectResult(b.startLastCall(), "interrupted", result)["metadata"] = object{"interrupted": true}
}
