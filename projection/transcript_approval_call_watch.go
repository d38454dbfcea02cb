package projection

import (
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// CallWatch detects that a tool call was replaced while it waits for a person's approval. Later events can give its id to a call with
// another name or other arguments, and the approval must not count for that other call.
//
// A replacement can take three forms: the call itself changes, a newer call reuses its original id (the id in the events), or a
// list of messages brings a second call with its unique id (the id in the transcript).
type CallWatch struct {
	transcript Fold
	watched    Call // the call when the watch began
	current    Call // the same call at the last check
	newest     Call // the newest call with the same original id at the last check
	duplicates int  // the result of countDuplicates at the last check
}

// WatchCall watches the call to which the next event would refer with this id. transcript must come from [New] with
// KindTranscript.
func WatchCall(transcript Fold, id string) *CallWatch {
	watched := CallOfEvent(transcript, id)
	w := &CallWatch{transcript: transcript, watched: watched, current: watched, newest: CallOfEvent(transcript, watched.OriginalID)}
	w.duplicates = w.countDuplicates()
	return w
}

// Replaced reports whether the events since the last check have given the call another name or other arguments. A different call
// with the same id counts while it has no result, because the result of the approved call would go to it.
func (w *CallWatch) Replaced() bool {
	current, newest := CallWithID(w.transcript, w.watched.ID), CallOfEvent(w.transcript, w.watched.OriginalID)
	// A call differs if it has changed since the last check, and has not changed back to the watched call.
	differs := func(now, before Call) bool { return now.Known && !sameCall(now, before) && !sameCall(now, w.watched) }
	duplicates := w.countDuplicates()
	replaced := differs(current, w.current) || differs(newest, w.newest) && !newest.Answered || duplicates > w.duplicates
	w.current, w.newest, w.duplicates = current, newest, duplicates
	return replaced
}

// countDuplicates counts the calls in the transcript that have the watched call's unique id, but another name or other arguments.
// Only a list of messages, such as a snapshot, can add such a call. A host that searches the messages for the id could find it
// instead of the approved call.
func (w *CallWatch) countDuplicates() (duplicates int) {
	for e := w.transcript.(*transcriptFold).conv.head; e != nil; e = e.next {
		for _, c := range e.msg.Calls {
			if jsonbytes.KeyOf(c.ID) == w.watched.ID && !sameCall(Call{Name: jsonbytes.KeyOf(c.Name), Arguments: string(scan.Text(c.Args))}, w.watched) {
				duplicates++
			}
		}
	}
	return duplicates
}
