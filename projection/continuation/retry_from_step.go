package continuation

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
)

// A user can retry a failed run from a chosen step, so that this step and all later ones run again. The "cut" is the position of
// that step's first begin record, among the records of the "chain": the failed run and the failed runs before it. This file drops
// what came after the cut, so the retry gets what a new host would have got at that point.
//
// For example, after the steps plan, search and write, a retry from search keeps only the result of plan. The messages and tool calls
// of search and write leave the transcript, and sleeps start again. Activities, state, progress and the count of tokens stay.
//
// The timeline has all records of the chain, also those that earlier retries have undone. It gives each event a position: the
// number of records before it. So an event lies after the cut if its position is higher than the cut.
// Beside it, history.records is what the retry's host gets. history.calls and history.results say by id whether the chain has
// made a tool call, and whether that has a result.

// Cut describes what lies after the cut.
type Cut struct {
	// Steps have a record after the cut, so they may run again. They are in the order of these records.
	Steps []string
	// LaterStep is the first of them that needs force, or "".
	LaterStep string

	// leftover has the ids of the messages and tool calls that the retry removes from the transcript.
	leftover retries.Leftover
}

// PlanCut is [PlanRetry] for a retry from the step note.From. Its caller must check two things: none of [Cut.Steps] may have a child run,
// and the retry must be forced if [Cut.LaterStep] is set.
func PlanCut(log Log, chain []*Run, id event.RunID, note retries.Note) (retries.Plan, Cut, error) {
	history, err := readChainToPlan(log, chain, note)
	if err != nil {
		return retries.Plan{}, Cut{}, err
	}
	return retries.Plan{Input: history.inputOfRetry(id, chain[len(chain)-1].ID), Leftover: history.cut.leftover}, history.cut, nil
}

// CanCutAt reports whether a name is that of a top-level step of the agent itself. It must not be inside another step, or be
// one that a client package has made for its own bookkeeping.
func CanCutAt(name string) bool { return scopeOf(name) == "" && !isPackageStep(name) }

// rewindToCut removes what lies after the cut. resumes says that the chain began by resuming an interrupt.
func (history *chainHistory) rewindToCut(resumes bool) error {
	from, records := history.note.From, history.timeline.records
	// A begin record after an earlier cut (behindCut) remains only to count attempts, so it is skipped.
	cut := slices.IndexFunc(records, func(rec *retryRecord) bool { return rec.name == from && rec.begins() && !rec.behindCut })
	if cut < 0 || !CanCutAt(from) {
		return &event.NotRetryable{Reason: event.RetryNoSuchStep, Step: from}
	}
	if step, found := history.timeline.irreversibleAfter(cut, resumes); found {
		return &event.NotRetryable{Reason: event.RetryCannotUndo, Step: step}
	}
	history.plan = undoPlan{} // it was that of the retry before this one
	history.cut = describeCut(from, records[cut:])
	history.cut.leftover = retries.Leftover{Messages: history.withdrawMessages(cut), Calls: history.withdrawCalls(cut)}
	history.records = history.timeline.rewind(cut)
	history.restoreResults()
	return nil
}

// withdrawMessages returns the ids of the messages that were not complete at the cut. The retry removes them from the transcript.
func (history *chainHistory) withdrawMessages(cut int) []string {
	// last is the position of the message's last event. The messages that the failed run has left open are in the set already.
	for id, last := range history.timeline.messages {
		if last > cut {
			history.output.openMessages[id] = true
			delete(history.timeline.messages, id)
		}
	}
	return sortedIDs(history.output.openMessages)
}

// withdrawCalls removes the tool calls that were not complete at the cut, and returns their ids. An id is listed once for each
// such call, because models reuse ids.
func (history *chainHistory) withdrawCalls(cut int) (ids []string) {
	for id, uses := range history.timeline.calls {
		// uses has the calls with this id, the oldest first. madeAt is the position at which a call was complete, or beforeChain
		// if a run before the chain has made it. timeline.withdraw removes the newest of them.
		for i, use := range slices.Backward(uses) {
			isOpen := history.output.openCalls[id] && i == len(uses)-1
			if !isOpen && use.madeAt <= cut {
				continue
			}
			ids = append(ids, id)
			history.timeline.withdraw(id)
			// The id now stands for its previous call, if there is one. That has a result, or the id would not have been used again.
			hasPrevious := i > 0
			history.calls[id] = hasPrevious && uses[i-1].madeAt != beforeChain
			history.results[id] = hasPrevious
		}
	}
	slices.Sort(ids)
	return ids
}

// restoreResults takes from the timeline again which tool calls have a result. An earlier retry can have left out the failure of a
// tool, and the rewind can have brought it back.
func (history *chainHistory) restoreResults() {
	for _, rec := range history.records {
		if id, ok := rec.endsToolCall(); ok && history.timeline.lastUse(id) != nil {
			history.results[id] = history.timeline.lastUse(id).hasResult
		}
	}
}
