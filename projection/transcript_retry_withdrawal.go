package projection

import (
	"iter"
	"slices"

	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A retry begins by withdrawing what the failed run has left unfinished. The metadata of its RUN_STARTED lists these messages and
// calls under [retries.Key], with their original ids. Models use ids again, so [uniqueIDs] gives each use its own unique id:
// the second call "c1" of a run becomes "c1--2". A fold must find that unique id before it can remove the call or the message.

// leftoverOf returns the ids in one list of a RUN_STARTED's [retries.Leftover].
func leftoverOf(f *agui.Event, list string) iter.Seq[string] {
	return func(yield func(string) bool) {
		ids := scan.Elements(scan.Field(scan.Field(f.Get(agui.FieldMetadata), retries.Key), list))
		for id, ok := ids.Next(); ok; id, ok = ids.Next() {
			if scan.IsString(id) && !yield(string(jsonbytes.KeyBytes(id))) {
				return
			}
		}
	}
}

// withdrawLeftoverCalls calls remove with the unique id of each call that a RUN_STARTED withdraws.
func (n *uniqueIDs) withdrawLeftoverCalls(f *agui.Event, remove func(key string)) {
	resolve := n.call
	// "from" names the step from which the run is retried. The list then also has the finished calls after that step.
	if scan.Field(scan.Field(f.Get(agui.FieldMetadata), retries.Key), "from") != nil {
		resolve = n.lastRemainingCall
	}
	for id := range leftoverOf(f, "calls") {
		if uniqueID := resolve(id); n.isUsed(callIDs, uniqueID) {
			n.withdraw(callIDs, uniqueID)
			remove(uniqueID)
		}
	}
}

// lastRemainingCall returns the unique id of the newest call that has this original id and is not withdrawn yet. A retry from a step
// can go back over several calls with one id. Each mention of the id then withdraws one more of them.
func (n *uniqueIDs) lastRemainingCall(id string) string {
	for _, uniqueID := range slices.Backward(n.reused[idKey{callIDs, id}]) {
		if !n.isWithdrawn(callIDs, uniqueID) {
			return uniqueID
		}
	}
	return n.call(id)
}

// withdrawLeftover removes the calls and messages that the RUN_STARTED of a retry lists.
func (t *transcriptFold) withdrawLeftover(f *agui.Event) {
	t.ids.withdrawLeftoverCalls(f, t.withdrawCall)
	for id := range leftoverOf(f, "messages") {
		uniqueID := t.ids.message(id, chat.RoleAssistant)
		if e := t.conv.byID[uniqueID]; e != nil && (e.msg.Role == chat.RoleAssistant || e.msg.Role == chat.RoleReasoning) {
			t.withdrawText(uniqueID)
		}
	}
}
