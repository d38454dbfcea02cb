package interrupts

import (
	"regexp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// An approval must not count for a call that a later event has replaced: see [event.Review]. This file finds such events, and the
// calls that interrupts name.

// ListsCalls reports whether an event can put whole calls into a transcript. These are a MESSAGES_SNAPSHOT, a RUN_STARTED whose
// messages have calls, and the two events with which a run takes over the messages of a queued run ([event.TakeRecord] and
// [event.TakenEventName]). Apply uses it, so the rules must not change.
func ListsCalls(e *event.Event) bool {
	return ListsMessages(e) && (e.Header.Type != event.TypeRunStarted || inputHasCalls(e.Raw))
}

// ListsMessages reports whether an event is of a kind that can put whole messages into a transcript. It is the cheap part of
// [ListsCalls]: it reads no large event, so it is true for every RUN_STARTED.
func ListsMessages(e *event.Event) bool {
	switch e.Header.Type {
	case event.TypeMessagesSnapshot, event.TypeRunStarted:
		return true
	case event.TypeCustom:
		return e.Header.ID == event.TakenEventName
	}
	_, takes := event.Takes(e)
	return takes
}

// inputHasCalls reports whether a message in the input of a RUN_STARTED has a tool call.
func inputHasCalls(started []byte) bool {
	list := scan.Elements(scan.Field(scan.Field(bareOf(started), "input"), "messages"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		calls := scan.Elements(scan.Field(v, "toolCalls"))
		if _, has := calls.Next(); has {
			return true
		}
	}
	return false
}

// CallsOfInterrupts returns the ids of the calls that the interrupts of a RUN_FINISHED name, by the ids of the interrupts. Apply stores
// the result, so the rules must not change.
func CallsOfInterrupts(finished []byte) map[string]string {
	calls := make(map[string]string)
	list := scan.Elements(InterruptsOf(finished))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		// If an interrupt id is repeated, the first call counts. A call id that is too long for a header is ignored.
		if id, call := scan.TextField(v, "id"), scan.TextField(v, "toolCallId"); calls[id] == "" && len(call) <= event.MaxHeaderID {
			calls[id] = call
		}
	}
	return calls
}

// transcriptSuffix matches what a transcript adds to an id that was used before, such as "--2" or "--r2".
var transcriptSuffix = regexp.MustCompile(`(--r?\d+)+$`)

// SpellingsOfCall returns the ids with which events can refer to a call. A host can have read id from a transcript.
func SpellingsOfCall(id string) []string {
	if id == "" {
		return nil
	}
	return []string{id, transcriptSuffix.ReplaceAllString(id, "")}
}
