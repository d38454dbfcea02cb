package earlier

import (
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// A user can retry a failed run from a chosen step, so that this step and all later ones run again. The "cut" is the position of
// that step's first begin record. This file drops what came after the cut, so the retry gets what a new host would have got at
// that point. For example, after the steps plan, search and write, a retry from search keeps only the result of plan.
//
// The "chain" is the failed run with the failed runs before it. The step can be in any of them. A position is the number of the
// chain's step records up to that point, and the parameter at is always the position of the cut.
//
// What happens to the things after the cut:
//
//   - Activities, state, progress and the count of tokens stay.
//   - Sleeps start again.
//   - The agent need not call the steps again that began there.
//   - If something cannot be undone, the retry is refused. For example, an approved tool never runs again, because its call is
//     in an earlier run.
//   - If the retry could repeat an effect, the user must force it. That is so if another step has succeeded, or if a tool or a
//     step that must not repeat has begun.
//
// The last rule has a gap. Client packages up to level 12 do not store that a step must not repeat. If one has only begun,
// the retry needs no force.
//     such a step needs no force if it has only begun.

// Cut describes what lies after the cut.
type Cut struct {
	// Steps have a record after the cut, so they may run again. They are in the order of these records.
	Steps []string
	// LaterStep is the first of them that needs force, or "".
	LaterStep string

	// leftover has the ids of the messages and tool calls that the retry removes from the transcript.
	leftover event.Leftover
}

// graphPrefix begins the names of LangGraph's checkpoints. Its adapter reads them from the failed runs, so no cut removes them.
const graphPrefix = "%graph"

// PlanCut is [PlanRetry] for a retry from the step note.From. Its caller must check two things: none of [Cut.Steps] may have a child run,
// and the retry must be forced if [Cut.LaterStep] is set.
func PlanCut(log Log, chain []*Run, id event.RunID, note event.RetryNote) (event.RetryPlan, Cut, error) {
	history, err := readChainToPlan(log, chain, note)
	if err != nil {
		return event.RetryPlan{}, Cut{}, err
	}
	return event.RetryPlan{Input: history.inputOfRetry(id, chain[len(chain)-1].ID), Leftover: history.cut.leftover}, history.cut, nil
}

// CanCutAt reports whether a name is that of a top-level step of the agent itself. It must not be inside another step, or be
// one that a client package has made for its own bookkeeping.
func CanCutAt(name string) bool { return scopeOf(name) == "" && !isPackageStep(name) }

// rewindToCut removes what lies after the cut. resumes says that the chain began by resuming an interrupt.
func (history *chainHistory) rewindToCut(resumes bool) error {
	from, records := history.note.From, history.timeline.records
	// A begin record that an earlier cut has dropped (behindCut) remains only to count attempts, so it is skipped.
	at := slices.IndexFunc(records, func(rec *retryRecord) bool { return rec.name == from && rec.begins() && !rec.behindCut })
	if at < 0 || !CanCutAt(from) {
		return &event.NotRetryable{Reason: event.RetryNoSuchStep, Step: from}
	}
	if step, stays := history.irreversibleAfter(at, resumes); stays {
		return &event.NotRetryable{Reason: event.RetryCannotUndo, Step: step}
	}
	// history.plan is for a normal retry, which undoes failures. A cut drops records instead, so the plan becomes empty.
	history.cut, history.plan = describeCut(from, records[at:]), undoPlan{}
	history.cut.leftover = event.Leftover{Messages: history.withdrawMessages(at), Calls: history.withdrawCalls(at)}
	history.records = history.timeline.rewind(at)
	// An earlier retry can have undone the failure of a tool, and the rewind can have brought it back. So take from the timeline
	// again whether each tool call with an outcome has a result.
	for _, rec := range history.records {
		if id, isTool := callOf(rec.name); isTool && rec.kind.isOutcome() && history.timeline.lastUse(id) != nil {
			history.results[id] = history.timeline.lastUse(id).hasResult
		}
	}
	return nil
}

// irreversibleAfter looks for something after the cut that cannot happen again: a checkpoint of LangGraph, the result of a tool
// whose call precedes the cut, or a message that was taken from the inbox. step is empty in the last case.
func (history *chainHistory) irreversibleAfter(at int, resumes bool) (step string, found bool) {
	// First check the step records. The success of a tool can be stored before its result event, so the events are not enough.
	for _, rec := range history.timeline.records[at:] {
		id, isTool := callOf(rec.name)
		// Models reuse ids, so an id can have several calls.
		uses := history.timeline.calls[id]
		wasApproved := len(uses) == 0 && resumes && scopeOf(rec.name) == "" // its call is in a run before the chain
		calledBeforeCut := len(uses) > 0 && uses[len(uses)-1].madeAt <= at
		switch {
		case strings.HasPrefix(rec.name, graphPrefix):
			return rec.name, true
		case !isTool || rec.kind != success: // no obstacle
		case wasApproved, calledBeforeCut:
			return rec.name, true
		}
	}
	// Then check the events, for a call before the cut with a result after it.
	for _, id := range slices.Sorted(maps.Keys(history.timeline.calls)) {
		if slices.ContainsFunc(history.timeline.calls[id], func(u *callUse) bool { return u.madeAt <= at && u.resultAt > at }) {
			return toolPrefix + id, true
		}
	}
	// Last, check the inbox. takenAt is the position at which a run has last taken a message from it.
	return "", history.timeline.takenAt > at
}

// describeCut lists the steps that have records after the cut at the step from.
func describeCut(from string, after []*retryRecord) (cut Cut) {
	listed := map[string]bool{}
	for _, rec := range after {
		if rec.behindCut || isPackageStep(rec.name) {
			continue
		}
		if !listed[rec.name] {
			listed[rec.name] = true
			cut.Steps = append(cut.Steps, rec.name)
		}
		// A record needs force if it may stand for an effect (isEffect):
		//   - A tool other than the chosen step has begun.
		//   - The record's step must not repeat.
		//   - The record's step has ended as interrupted.
		// A success needs force, too, unless it is that of the chosen step or of a step inside it.
		isEffect := rec.begins() && isToolStep(rec.name) && rec.name != from || rec.mustNotRepeat || rec.kind == interruption
		isOutside := !strings.HasPrefix(rec.name+"/", from+"/")
		if cut.LaterStep == "" && (isEffect || isOutside && rec.kind == success) {
			cut.LaterStep = rec.name
		}
	}
	return cut
}

// withdrawMessages returns the ids of the messages that were not complete at the cut. The retry removes them from the transcript.
func (history *chainHistory) withdrawMessages(at int) []string {
	for id, last := range history.timeline.messages {
		if last > at {
			history.openMessages[id] = true
			delete(history.timeline.messages, id)
		}
	}
	return sortedIDs(history.openMessages)
}

// withdrawCalls removes the tool calls that were not complete at the cut, and returns their ids. An id is listed once for each
// such call, because models reuse ids.
func (history *chainHistory) withdrawCalls(at int) (ids []string) {
	for id, uses := range history.timeline.calls {
		for i, use := range slices.Backward(uses) {
			if isOpen := history.openCalls[id] && i == len(uses)-1; isOpen || use.madeAt > at {
				ids = append(ids, id)
				history.timeline.withdraw(id)
				// The timeline has all calls with an id, but history.calls and history.results describe only the newest: whether
				// the chain has made it, and whether it has a result. That is now the previous call, if there is one. It has a
				// result, and its madeAt is 0 if it was made before the chain.
				history.calls[id] = i > 0 && uses[i-1].madeAt > 0
				history.results[id] = i > 0
			}
		}
	}
	slices.Sort(ids)
	return ids
}
