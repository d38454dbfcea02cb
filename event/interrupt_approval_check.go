package event

import (
	"regexp"

	"github.com/runlog/runlog/event/scan"
)

// A person approves one tool call with its arguments, such as c1, refund(10). Suppose that a MESSAGES_SNAPSHOT then replaces c1 with
// refund(1000). The approval must not count for that call. This file has what nodes and Apply need to prevent this.

// Review is a version number for an optimistic check. 0 means no review.
//
// Apply cannot read transcripts. So a node compares the calls before it proposes an approval or a snapshot, and sends the version of
// the thread at that check. Apply only verifies that the version is still current. The approval and the snapshot can each make the
// check of the other outdated, so a thread has two versions:
//
//   - A decision is checked against the calls in the transcript. Its version grows with each event that can replace calls
//     ([ListsCalls]), and with each run that ends.
//   - An event that can replace calls is checked against the approved calls. Its version grows with each approval.
type Review uint64

// ListsCalls reports whether an event can put whole calls into a transcript. These are a MESSAGES_SNAPSHOT, a RUN_STARTED whose
// messages have calls, and the two events with which a run takes over the messages of a queued run ([TakeRecord] and
// [TakenEventName]). Apply uses it, so the rules must not change.
func ListsCalls(e *Event) bool {
	return ListsMessages(e) && (e.Header.Type != TypeRunStarted || inputHasCalls(e.Raw))
}

// ListsMessages reports whether an event is of a kind that can put whole messages into a transcript. It is the cheap part of
// [ListsCalls]: it reads no large event, so it is true for every RUN_STARTED.
func ListsMessages(e *Event) bool {
	switch e.Header.Type {
	case TypeMessagesSnapshot, TypeRunStarted:
		return true
	case TypeCustom:
		return e.Header.ID == TakenEventName
	}
	_, takes := Takes(e)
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
		if id, call := textIn(v, "id"), textIn(v, "toolCallId"); calls[id] == "" && len(call) <= maxHeaderID {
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

// HasCall reports whether the events that w has checked so far have a call with this id that waits for its result, or a result
// with this id. A [Walk] checks the events of one run against the grammar of AG-UI.
func (w *Walk) HasCall(id string) bool {
	// The walk keeps a call as an open span until its result comes. Of a result, it keeps only a hash of the id.
	return w.find(SpanToolCall, id) >= 0 || w.used(HashID(spanResult, id))
}
