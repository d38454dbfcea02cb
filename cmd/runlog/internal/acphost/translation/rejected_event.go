package translation

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
)

// Remark returns the replacement for an event that the cluster has rejected as invalid. Usually that is a RAW event with the agent's
// original update, because a RAW event needs no particular order. If the rejected event was RAW itself or has no update, the
// replacement is a placeholder that gives the reason. If it was the end of the run, the run ends with an error.
func Remark(rejected event.Event, reason string) event.Event {
	var e loggedEvent
	_ = json.Unmarshal(rejected.Raw, &e) // this package has created the event
	if e.Type == "RUN_FINISHED" || e.Type == "RUN_ERROR" {
		return event.Event{Raw: object("type", "RUN_ERROR", "message", "the run rejected the agent's last event: "+reason, "code", "agent_failed")}
	}
	if u := updateOf(e); e.Type != "RAW" && len(u) > 0 {
		return event.Event{Raw: rawEvent(u)}
	}
	return omitted(e.Type, reason)
}

// omitted returns the note that stands for an event of this type.
func omitted(kind, reason string) event.Event {
	return event.Event{Raw: object("type", "RAW", "event", object("omitted", kind, "reason", reason), "source", "runlog")}
}
