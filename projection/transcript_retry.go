package projection

import (
	"iter"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A retry begins by withdrawing what the failed run has left unfinished: see [event.RetryKey].

// leftover returns the ids in one list of a RUN_STARTED's [event.Leftover].
func (f *fields) leftover(list string) iter.Seq[string] {
	return func(yield func(string) bool) {
		ids := scan.Elements(scan.Member(scan.Member(f.get(fMetadata), event.RetryKey), list))
		for id, ok := ids.Next(); ok && (!scan.IsString(id) || yield(string(keyBytes(id)))); {
			id, ok = ids.Next()
		}
	}
}

// withdrawLeftoverCalls calls remove with the unique id of each call that a RUN_STARTED withdraws.
func (n *naming) withdrawLeftoverCalls(f *fields, remove func(key string)) {
	resolve := n.call
	if scan.Member(scan.Member(f.get(fMetadata), event.RetryKey), "from") != nil {
		resolve = n.lastRemainingCall
	}
	for id := range f.leftover("calls") {
		if name := resolve(id); n.known(callIDs, name) {
			n.withdraw(callIDs, name)
			remove(name)
		}
	}
}

// lastRemainingCall returns the unique id of the newest call with an id that is not withdrawn. A retry from a step can go back
// over several calls with one id.
func (n *naming) lastRemainingCall(id string) string {
	for _, name := range slices.Backward(n.again[idKey{callIDs, id}]) {
		if !n.isWithdrawn(callIDs, name) {
			return name
		}
	}
	return n.call(id)
}

func (t *transcriptFold) withdrawLeftover(f *fields) {
	t.names.withdrawLeftoverCalls(f, t.withdrawCall)
	for id := range f.leftover("messages") {
		name := t.names.message(id)
		if e := t.conv.byID[name]; e != nil && (e.msg.role == roleAssistant || e.msg.role == roleReasoning) {
			t.withdrawText(name)
		}
	}
}
