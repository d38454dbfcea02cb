package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file gives the calls in a transcript their outcomes from a tool history, for a Markdown document.

// CallStates returns the state of each call in a transcript. tools has the same runs, and pending the interrupts of their thread
// on which a person can still decide.
func CallStates(transcript, tools Fold, pending []event.Interrupt) map[string]export.CallState {
	states, t := unlistedCallStates(transcript), tools.(*toolsFold)
	decidable := t.decidableCalls(pending)
	for _, c := range t.list {
		states[jsonbytes.KeyOf(c.id)] = t.state(c, decidable)
	}
	return states
}

// CallStates is [CallStates] for the transcript of the run alone. Its calls get their outcomes in the other runs.
func (r *RelatedCalls) CallStates(transcript Fold, pending []event.Interrupt) map[string]export.CallState {
	states := CallStates(transcript, r.own, pending)
	if r.all == nil {
		return states
	}
	decidable := r.all.decidableCalls(pending)
	for _, c := range r.calls {
		state := r.all.state(c, decidable)
		if c.resultRun != r.run {
			state.ResultRun = event.RunID(jsonbytes.Decoded(c.resultRun))
		}
		if own := r.ownCall(c); own != nil {
			states[jsonbytes.KeyOf(own.id)] = state
		} else if id := withoutSuffix(jsonbytes.KeyOf(c.id)); r.own.byID[id] == nil {
			states[id] = state // the run has at most its result
		}
	}
	return states
}

func (t *toolsFold) state(c *toolCall, decidable map[string]bool) export.CallState {
	outcome := t.outcome(c)
	return export.CallState{Outcome: outcome, IsClosed: outcome == event.CallWaiting && !decidable[jsonbytes.KeyOf(c.id)]}
}

// decidableCalls returns the calls that some pending interrupts are about.
func (t *toolsFold) decidableCalls(pending []event.Interrupt) (calls map[string]bool) {
	for _, i := range pending {
		// The history of one run does not name that run.
		if r := t.outcomes.requests[interruptKeyOf(i.InterruptID)]; r != nil && (r.run == "" || r.run == jsonbytes.Quote(string(i.RunID))) {
			for _, s := range r.subjects {
				put(&calls, s.call, true)
			}
		}
	}
	return calls
}

// unlistedCallStates judges each call by its result alone. A call that appears only in an input or a snapshot is in no tool history.
func unlistedCallStates(transcript Fold) map[string]export.CallState {
	states := make(map[string]export.CallState)
	for _, m := range transcript.(*transcriptFold).history() {
		for _, c := range m.Calls {
			states[jsonbytes.KeyOf(c.ID)] = export.CallState{Outcome: event.CallOpen}
		}
		if m.Role == chat.RoleTool {
			facts := callFacts{result: resultKindOfMessage(m)}
			states[jsonbytes.KeyOf(m.ToolCallID)] = export.CallState{Outcome: facts.outcome()}
		}
	}
	return states
}
