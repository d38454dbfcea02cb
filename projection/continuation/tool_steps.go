package continuation

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// This file picks the tool steps of earlier runs that a later run may have to continue: those that execute a call which their own
// run has not made, but a run before it.
//
// For example, run 1 makes the call c1 and asks for approval. Run 2 resumes that interrupt, and runs "tool:c1#1". Its model then
// makes the call c2, run 2 begins "tool:c2#1", and fails. Only "tool:c1#1" counts. Run 2 "was reopened": its interrupt is open again.

// toolSteps returns the tool steps that count, each with its records. A journal has the step records of one run.
func (f *toolFinder) toolSteps(journals []*journal) (tools []part) {
	for _, j := range journals {
		for _, tool := range f.toolsForPreviousCalls(j) {
			switch {
			case hasRaisedInterrupt(tool): // it waits, and was not cut off
			case f.onlyLooksLikeTool(tool):
				// With this mark, journal.inTool treats the step like any other step of the agent.
				j.noTools[tool.name] = true
			default:
				tools = append(tools, tool)
			}
		}
	}
	return tools
}

// toolsForPreviousCalls groups the records of a journal by the tools whose calls come from a previous run.
func (f *toolFinder) toolsForPreviousCalls(j *journal) (tools []part) {
	seen := map[string]bool{}
	indexes := map[string]int{} // of each tool in tools
	for _, r := range j.records {
		if isToolStep(r.name) && !seen[r.name] { // the first record of a tool decides
			seen[r.name] = true
			// callInRun says that the journal's own run has written the tool call. In a replay, the step that has made
			// that call returns its id again.
			if !r.callInRun || j.isReplayed || f.hasFinishedEditedCall(j, r) {
				indexes[r.name] = len(tools)
				tools = append(tools, part{run: j.run, name: r.name})
			}
		}
		// A record belongs to its own step, and to each tool around that step.
		for name := r.name; name != ""; name = scopeOf(name) {
			if i, ok := indexes[name]; ok {
				tools[i].records = append(tools[i].records, r)
			}
		}
	}
	return tools
}

// hasFinishedEditedCall reports whether a tool has succeeded with a call that only looks as if its own run had made it. If the
// approver edits the arguments of c1, run 2 writes that call again. first is the tool's first record.
func (f *toolFinder) hasFinishedEditedCall(j *journal, first *record) bool {
	if first.resultOffset != 0 { // the run has written a TOOL_CALL_RESULT for this id before that record
		return false
	}
	isSuccess := func(r *record) bool { return r.name == first.name && r.kind == success }
	if !f.wasReopened(j.run) || !slices.ContainsFunc(j.records, isSuccess) {
		return false
	}
	// The step's name has the call's id. Models reuse ids, so callMeantBy finds which call of the transcript this run means.
	id, _ := callOf(first.name)
	call := f.callMeantBy(j.run, id)
	wasApproved := slices.ContainsFunc(f.decisionsAbout(f.decisions[j.run], call.ID), decision.approves)
	// If the older call had a result before this run, the same id has started a new call. Follows is the run before this one on
	// its branch, and Answered says that a call has a result.
	return wasApproved && !projection.CallWithID(f.transcript(j.run.Follows), call.ID).Answered
}

// hasRaisedInterrupt reports whether a tool has only begun, and its run has ended with an interrupt.
func hasRaisedInterrupt(tool part) bool {
	endsTool := func(r *record) bool { return r.name == tool.name && r.kind != begin }
	return tool.run.Status == event.StatusWaiting && !slices.ContainsFunc(tool.records, endsTool)
}

// onlyLooksLikeTool recognises an agent's own step with a name such as "execute:plan". The step of a tool has that prefix, too,
// instead of "tool:", if readers must not see its value (hidesOutput). But no call has the id "plan".
func (f *toolFinder) onlyLooksLikeTool(tool part) bool {
	id, _ := callOf(tool.name)
	return hidesOutput(tool.name) && f.wasReopened(tool.run) && !f.callMeantBy(tool.run, id).Known
}
