package continuation

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A user can retry a failed run from a chosen step. The retry then goes back to the start of that step, the "cut", which can lie
// in any of the failed runs before it. This file records when things happened in these runs, so that they can be reverted. A
// time is here a position: the number of step records until then.
//
// For example, run 1 has four records: "charge" begins and fails, "log" begins and succeeds. Its retry leaves the failure out, so
// that record is "undone" at position 4. The retry fails, too, and the user retries from "log". That cut is at position 2, before
// the first retry. So the failure of "charge" counts again.

// timeline is the history of a failed run and its failed retries, the "chain". From the positions of messages, calls and inbox
// takes, retry_from_step.go finds what a cut drops, and retry_from_step_checks.go whether the cut is possible.
type timeline struct {
	records       []*retryRecord        // also those that a retry has undone
	messages      map[string]int        // the position of each message's last event
	calls         map[string][]*callUse // by id, the oldest first. Models use ids again
	lastInboxTake int                   // when the agent last took a user message from its inbox
}

// callUse is a tool call that is in the conversation.
type callUse struct {
	madeAt    int // the position of its END, or of its start until then
	resultAt  int // the position of its last result
	hasResult bool
}

// beforeChain is the madeAt of a call that a run before the chain has made.
const beforeChain = 0

func newTimeline() timeline {
	return timeline{messages: map[string]int{}, calls: map[string][]*callUse{}}
}

func (t *timeline) now() int { return len(t.records) }

func (t *timeline) addInboxTake() { t.lastInboxTake = t.now() }

// addEvent records the position of an event that writes a message or a call.
func (t *timeline) addEvent(typ, message, call string, raw []byte) {
	switch typ {
	case "TEXT_MESSAGE_START", "TEXT_MESSAGE_CHUNK", "TEXT_MESSAGE_END", "REASONING_MESSAGE_START", "REASONING_MESSAGE_CHUNK", "REASONING_MESSAGE_END":
		t.messages[message] = t.now()
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		// A call without a result continues. After a result, the same id means a new call.
		if last := t.lastUse(call); call != "" && (last == nil || last.hasResult) {
			t.calls[call] = append(t.calls[call], &callUse{madeAt: t.now()})
		}
	case "TOOL_CALL_END":
		if isTrue(scan.Field(raw, "metadata"), event.WithdrawnKey) {
			t.withdraw(call)
		} else if last := t.lastUse(call); last != nil {
			last.madeAt = t.now()
		}
	}
}

// addResult records the position of a tool call's result.
func (t *timeline) addResult(call string) {
	if t.lastUse(call) == nil {
		t.calls[call] = []*callUse{{madeAt: beforeChain}}
	}
	last := t.lastUse(call)
	last.hasResult, last.resultAt = true, t.now()
}

// addRetry records that a retry without a cut begins now. That retry has marked some records as undone, and some as optional,
// which means that the agent need not call their steps. It withdraws the calls that the failed run has left open.
func (t *timeline) addRetry(records []*retryRecord, openCalls map[string]bool) {
	for _, rec := range records {
		if rec.undone {
			rec.undoneAt = t.now()
		}
		if rec.optional && rec.optionalAt == 0 {
			rec.optionalAt = t.now()
		}
	}
	for _, call := range sortedIDs(openCalls) {
		t.withdraw(call)
	}
}

// lastUse returns the newest call with an id, or nil.
func (t *timeline) lastUse(call string) *callUse {
	if uses := t.calls[call]; len(uses) > 0 {
		return uses[len(uses)-1]
	}
	return nil
}

// withdraw removes the newest call with an id.
func (t *timeline) withdraw(call string) {
	t.calls[call] = t.calls[call][:max(0, len(t.calls[call])-1)]
}

// rewind goes back to the position of a cut, and returns the records that the retry's host gets.
func (t *timeline) rewind(cut int) []*retryRecord {
	before, after := t.records[:cut], t.records[cut:]
	for _, rec := range before {
		rec.removeMarksAfter(cut)
	}
	// Of the later records, the host needs those that begin a step other than a wait. With them, it counts the step's attempts,
	// and ends a step that must not repeat as interrupted. They become optional, because the agent may now take another path.
	// behindCut says that such a record only counts as an attempt.
	attempts := slices.DeleteFunc(after, func(rec *retryRecord) bool { return !rec.begins() || rec.isWait })
	for _, rec := range attempts {
		rec.optional, rec.behindCut = true, true
	}
	t.records = append(before, attempts...)
	return slices.DeleteFunc(slices.Clone(t.records), func(rec *retryRecord) bool { return rec.undone })
}

// removeMarksAfter reverts what the retries after a cut have done to the record.
func (rec *retryRecord) removeMarksAfter(cut int) {
	if rec.undoneAt > cut {
		rec.undone, rec.undoneAt = false, 0
	}
	if rec.optionalAt > cut && !rec.behindCut { // what an earlier cut has made optional stays so
		rec.optional, rec.optionalAt = false, 0
	}
}
