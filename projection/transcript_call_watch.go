package projection

import "github.com/runlog/runlog/event/scan"

// CallWatch notices when another call takes the place of one that waits for an approval.
type CallWatch struct {
	transcript Fold
	asked      Call
	own        Call // the asked call at the last look
	newest     Call // the newest call with its producer's id at the last look
	twins      int  // the result of countTwins at the last look
}

// WatchCall watches the call to which the next event would refer with this id. transcript must come from [New] with
// KindTranscript.
func WatchCall(transcript Fold, id string) *CallWatch {
	asked := CallOfEvent(transcript, id)
	w := &CallWatch{transcript: transcript, asked: asked, own: asked, newest: CallOfEvent(transcript, asked.OriginalID)}
	w.twins = w.countTwins()
	return w
}

// Replaced reports whether the events since its last call have given the call another name or other arguments. A different call
// with the same id counts while it has no result, because the result of the approved call would go to it.
func (w *CallWatch) Replaced() bool {
	own, newest := CallWithID(w.transcript, w.asked.ID), CallOfEvent(w.transcript, w.asked.OriginalID)
	differs := func(now, before Call) bool { return now.Known && !sameCall(now, before) && !sameCall(now, w.asked) }
	twins := w.countTwins()
	replaced := differs(own, w.own) || differs(newest, w.newest) && !newest.Answered || twins > w.twins
	w.own, w.newest, w.twins = own, newest, twins
	return replaced
}

// countTwins counts the different calls that have the asked call's id in the transcript. Only a list of messages can add one.
// A host that searches the messages for the id can find any of them.
func (w *CallWatch) countTwins() (twins int) {
	for e := w.transcript.(*transcriptFold).conv.head; e != nil; e = e.next {
		for _, c := range e.msg.calls {
			if keyOf(c.id) == w.asked.ID && !sameCall(Call{Name: keyOf(c.name), Arguments: string(scan.Text(c.args))}, w.asked) {
				twins++
			}
		}
	}
	return twins
}
