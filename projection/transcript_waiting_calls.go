package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A prompt says of a call that waits for a decision that it does so. So a transcript tracks the outcomes of the calls that
// interrupts are about. It leaves out their results, which its messages have.

// trackInterrupts processes the first and the last event of a run.
func trackInterrupts(outcomes *outcomeTracker[string], f *agui.Event, openCalls func() []Call) {
	switch {
	case f.Type.Terminal():
		end := runEndOf(f, openCalls)
		end.pending = nil // no interrupt is about these
		outcomes.endRun("", &end)
	case f.Type == event.TypeRunStarted && len(outcomes.requests) > 0:
		outcomes.beginRun(decisionsOf(f))
	}
}

// openCallsIn returns the calls that the current run has streamed and left without a result. They are usually in the last
// messages, so it searches from the end until it has all.
func openCallsIn(conv *conversation, ids *uniqueIDs) (calls []Call) {
	open := make(map[string]bool)
	for _, uses := range []map[string]*callUse{ids.calls, ids.aliases} {
		for _, use := range uses { // in any order
			if use.run != ids.run {
				continue
			}
			if _, isListed := conv.calls[use.uniqueID]; isListed && isOpenInRun(ids, use.uniqueID) {
				open[use.uniqueID] = true
			}
		}
	}
	for e := conv.tail; e != nil && (len(calls) < len(open) || conv.hasDuplicates); e = e.prev {
		for _, c := range slices.Backward(e.msg.Calls) {
			if open[jsonbytes.KeyOf(c.ID)] {
				calls = append(calls, callWith(c.ID, c.Name, c.Args))
			}
		}
	}
	slices.Reverse(calls)
	return calls
}

// isOpenInRun reports whether the current run has streamed the call with a unique id, and that call has no result.
func isOpenInRun(ids *uniqueIDs, id string) bool {
	use := ids.waiting(id)
	return use != nil && use.uniqueID == id && use.run == ids.run
}
