package event

import (
	"regexp"

	"github.com/runlog/runlog/event/scan"
)

// A person approves one tool call with its arguments. Later events could replace that call, or reuse its id, so that the
// approval would count for another call. This file has what nodes and Apply need to prevent that.
//
// A run brings its decisions on interrupts in its RUN_STARTED. The list input.resume has one entry for each, such as
// {"interruptId":"i1","status":"resolved","payload":{"approved":true}}.

// AskedByKey is a field in the metadata of an entry of input.resume. It names the interrupted run. The decision is rejected if
// the interrupt with that id now comes from another run.
const AskedByKey = "runlog.askedBy"

// Review is a version number for an optimistic check. Before a node proposes an event, it checks that each approval still
// refers to the call that its approver saw. That needs transcripts, which Apply cannot read. So the node sends the version
// of the thread at its check, and Apply only verifies that this version is not outdated. 0 means no review.
//
// Two kinds of events are checked, and each can make the check of the other outdated. So a thread has two versions:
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

// inputHasCalls reports whether a message in the input of a RUN_STARTED has a tool call. bareOf removes the wrapper of [Wrap].
func inputHasCalls(started []byte) bool {
	list := scan.Elements(scan.Member(scan.Member(bareOf(started), "input"), "messages"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		calls := scan.Elements(scan.Member(v, "toolCalls"))
		if _, has := calls.Next(); has {
			return true
		}
	}
	return false
}

// Decision is what an entry of resume says about its interrupt.
type Decision struct {
	// AskedBy is empty if the entry does not name the interrupted run. See [AskedByKey].
	AskedBy RunID
	// Permits is true unless the entry is a cancellation or a plain no. A host can treat any other payload as a yes.
	Permits bool
}

// DecisionsOf returns the decisions of a RUN_STARTED, by the ids of their interrupts. The event can be inside the wrapper of
// [Wrap]. Apply stores the result, so the rules must not change.
func DecisionsOf(started []byte) map[string]Decision {
	decisions := make(map[string]Decision)
	list := scan.Elements(scan.Member(scan.Member(bareOf(started), "input"), "resume"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		decisions[textIn(v, "interruptId")] = Decision{AskedBy: askedByIn(scan.Member(v, "metadata")), Permits: permits(v)}
	}
	return decisions
}

// askedByIn reads [AskedByKey]. If the value is no string, it returns its JSON, so that a mistake does not switch the check off.
func askedByIn(metadata []byte) RunID {
	if value := scan.Member(metadata, AskedByKey); !scan.IsString(value) && !scan.IsNull(value) {
		return RunID(value)
	}
	return RunID(textIn(metadata, AskedByKey))
}

func permits(entry []byte) bool {
	payload := scan.Member(entry, "payload")
	// A plain no is the payload false, or {"approved":false}. If parsers could read that field differently, a host might see
	// a yes.
	denies := string(payload) == "false" || string(scan.Member(payload, "approved")) == "false" && isUnambiguousField(payload, "approved")
	return InterruptStatus(textIn(entry, "status")) == InterruptResolved && !denies
}

// Fits reports whether the decision can be meant for an interrupt of this run. A client that is set up for one tenant shows
// run ids without the tenant's prefix, so AskedBy can lack that prefix.
func (d Decision) Fits(interrupted RunID) bool {
	return d.AskedBy == "" || d.AskedBy == interrupted || RunID(Tenant(interrupted))+d.AskedBy == interrupted
}

// AskedCalls returns the ids of the calls that the interrupts of a RUN_FINISHED name, by the ids of the interrupts. Apply stores
// the result, so the rules must not change.
func AskedCalls(finished []byte) map[string]string {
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
