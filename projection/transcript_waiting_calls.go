package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/export"
)

// A prompt needs a result for each call. For a call that waits for a decision, the usual warning would be wrong: the model would
// check an effect that cannot have happened. So a transcript tracks the outcomes of the calls that interrupts are about. It leaves
// out their results, which its messages have.

// waitingResult stands in for the result of a call with the outcome [event.CallWaiting].
const waitingResult = "This call has no result yet. It waits for a person's decision."

// trackInterrupts processes the first and the last event of a run.
func trackInterrupts(outcomes *outcomeTracker[string], f *eventFields, openCalls func() []Call) {
	switch {
	case f.typ.Terminal():
		end := f.runEnd(openCalls)
		end.pending = nil // no interrupt is about these
		outcomes.endRun("", &end)
	case f.typ == event.TypeRunStarted && len(outcomes.requests) > 0:
		outcomes.beginRun(f.decisions())
	}
}

// openCallsIn returns the calls that the current run has streamed and left without a result.
func openCallsIn(conv *conversation, ids *uniqueIDs) (calls []Call) {
	for e := conv.head; e != nil; e = e.next {
		for _, c := range e.msg.calls {
			if use := ids.waiting(keyOf(c.id)); use != nil && use.uniqueID == keyOf(c.id) && use.run == ids.run {
				calls = append(calls, callWith(c.id, c.name, c.args))
			}
		}
	}
	return calls
}

// markWaitingCalls replaces the warning for each call of the groups that has no result because it waits for a decision.
func (p Packing) markWaitingCalls(transcript Fold, groups []messageGroup) []messageGroup {
	outcomes := &transcript.(*transcriptFold).outcomes
	if !p.NamesWaitingCalls || len(outcomes.calls) == 0 {
		return groups
	}
	for _, g := range groups {
		for _, m := range g.messages {
			if m.role != roleTool {
				continue
			}
			if call := keyOf(m.toolCallID); outcomes.outcome(call) == event.CallWaiting && keyOf(m.id) == call+export.UnansweredSuffix {
				m.setText(waitingResult)
			}
		}
	}
	return groups
}
