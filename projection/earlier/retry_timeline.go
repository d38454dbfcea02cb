package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A user can retry a failed run from a chosen step. The retry then goes back to the start of that step, which is the "cut".
//
// A "chain" is the first failed run with its failed retries. The cut can lie in any run of the chain, so going back must also
// revert what the retries after the cut did to the step records. A retry does two things to them:
//
//   - It leaves some out, so that its host does not get them. They are "undone".
//   - It marks some as "optional": the agent need not call these steps.
//
// So this file records when each of these things happened, and when each message and tool call was written.

// timeline is the history of a chain. A position in it is the number of step records until then.
type timeline struct {
	records  []*retryRecord        // also those that a retry has undone
	messages map[string]int        // the position of each message's last event
	calls    map[string][]*callUse // by id, the oldest first. Models use ids again
	takenAt  int                   // when a run last took a message from its inbox (failed_run_events.go). No cut can precede it
}

// callUse is a tool call that is in the conversation.
type callUse struct {
	madeAt    int // the position of its END, or of its start until then; 0 for a call of a run before the chain
	resultAt  int // the position of its last result
	hasResult bool
}

func newTimeline() timeline {
	return timeline{messages: map[string]int{}, calls: map[string][]*callUse{}}
}

func (l *timeline) now() int { return len(l.records) }

// addEvent records the position of an event that writes a message or a call.
func (l *timeline) addEvent(typ, message, call string, raw []byte) {
	switch typ {
	case "TEXT_MESSAGE_START", "TEXT_MESSAGE_CHUNK", "TEXT_MESSAGE_END", "REASONING_MESSAGE_START", "REASONING_MESSAGE_CHUNK", "REASONING_MESSAGE_END":
		l.messages[message] = l.now()
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		// A call without a result continues. After a result, the same id means a new call.
		if last := l.lastUse(call); call != "" && (last == nil || last.hasResult) {
			l.calls[call] = append(l.calls[call], &callUse{madeAt: l.now()})
		}
	case "TOOL_CALL_END":
		if isTrue(scan.Member(raw, "metadata"), event.WithdrawnKey) {
			l.withdraw(call)
		} else if last := l.lastUse(call); last != nil {
			last.madeAt = l.now()
		}
	}
}

// addResult records the position of a tool call's result. An unknown call was made in a run before the chain.
func (l *timeline) addResult(call string) {
	if l.lastUse(call) == nil {
		l.calls[call] = []*callUse{{}}
	}
	last := l.lastUse(call)
	last.hasResult, last.resultAt = true, l.now()
}

// addRetry records that a retry without a cut begins now. The caller has already marked the records that this retry undoes or
// makes optional. addRetry adds the position to these marks, so that rewind can remove them. It also withdraws the calls that
// the failed run has left open.
func (l *timeline) addRetry(records []*retryRecord, openCalls map[string]bool) {
	for _, rec := range records {
		if rec.undone {
			rec.undoneAt = l.now()
		}
		if rec.optional && rec.optionalAt == 0 {
			rec.optionalAt = l.now()
		}
	}
	for _, call := range sortedIDs(openCalls) {
		l.withdraw(call)
	}
}

// lastUse returns the newest call with an id, or nil.
func (l *timeline) lastUse(call string) *callUse {
	if uses := l.calls[call]; len(uses) > 0 {
		return uses[len(uses)-1]
	}
	return nil
}

// withdraw removes the newest call with an id.
func (l *timeline) withdraw(call string) {
	l.calls[call] = l.calls[call][:max(0, len(l.calls[call])-1)]
}

// rewind restores the records as they were at the position of a cut, and returns the records that the retry's host gets.
//
// The records after the cut are dropped, except the "begin records", which say that a step has started. The host needs these to
// count the step's earlier attempts, and to end a step that must not run again as interrupted. They become optional, because
// the agent may now take another path. The begin records of waits are dropped, too.
func (l *timeline) rewind(at int) []*retryRecord {
	for _, rec := range l.records[:at] {
		if rec.undoneAt > at {
			rec.undone, rec.undoneAt = false, 0
		}
		// A record that an earlier cut has made optional (behindCut) stays so.
		if rec.optionalAt > at && !rec.behindCut {
			rec.optional, rec.optionalAt = false, 0
		}
	}
	// DeleteFunc works in place, so it moves the remaining begin records to directly after the cut.
	begins := slices.DeleteFunc(l.records[at:], func(rec *retryRecord) bool { return !rec.begins() || rec.isWait })
	for _, rec := range begins {
		rec.optional, rec.behindCut = true, true
	}
	l.records = l.records[:at+len(begins)]
	return slices.DeleteFunc(slices.Clone(l.records), func(rec *retryRecord) bool { return rec.undone })
}
