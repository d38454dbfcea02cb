package continuation

import (
	"maps"
	"slices"
	"strings"
)

// A retry from a chosen step goes back to the "cut", the position at which that step first began. This file checks what lies after
// the cut. Some of it cannot be undone, and the retry is refused. Some of it may have had an effect, and the user must force the retry.
//
// For example, the step "model" makes the call c1, then "log" runs, and then the tool for c1. A retry from "model" needs force,
// because the tool may run again. A retry from "log" is refused: c1 would stay in the conversation, but its result would have to go.

// graphPrefix begins the names of LangGraph's checkpoints. Its adapter reads them from the failed runs, so no cut removes them.
const graphPrefix = "%graph"

// irreversibleAfter looks for something after the cut that cannot happen again. It returns the step, if that has one. resumes says
// that the first of the failed runs has resumed an interrupt.
func (t *timeline) irreversibleAfter(cut int, resumes bool) (step string, found bool) {
	for _, rec := range t.records[cut:] {
		if strings.HasPrefix(rec.name, graphPrefix) || t.finishesCallBefore(cut, rec, resumes) {
			return rec.name, true
		}
	}
	// A call such as c1 can also get its result from an event, without a record. The position of an event, such as madeAt, is
	// the number of records before it. So an event at the position cut precedes the cut.
	spansCut := func(u *callUse) bool { return u.madeAt <= cut && u.resultAt > cut }
	for _, id := range slices.Sorted(maps.Keys(t.calls)) {
		if slices.ContainsFunc(t.calls[id], spansCut) {
			return toolPrefix + id, true
		}
	}
	// A user message cannot go back into the inbox.
	return "", t.lastInboxTake > cut
}

// finishesCallBefore reports whether a record is the success of a tool whose call precedes the cut. Such a record can be stored
// before the event with the result.
func (t *timeline) finishesCallBefore(cut int, rec *retryRecord, resumes bool) bool {
	id, isTool := callOf(rec.name)
	if !isTool || rec.kind != success {
		return false
	}
	if call := t.lastUse(id); call != nil {
		return call.madeAt <= cut
	}
	// None of the failed runs has made the call. For a top-level tool, it is then the approved call of the interrupted run.
	return resumes && scopeOf(rec.name) == ""
}

// describeCut lists the steps that have records after the cut at the step from.
func describeCut(from string, after []*retryRecord) (cut Cut) {
	listed := map[string]bool{}
	for _, rec := range after {
		// An earlier cut has dropped the step already, or it is the bookkeeping of a client library.
		if rec.behindCut || isPackageStep(rec.name) {
			continue
		}
		if !listed[rec.name] {
			listed[rec.name] = true
			cut.Steps = append(cut.Steps, rec.name)
		}
		if cut.LaterStep == "" && needsForce(rec, from) {
			cut.LaterStep = rec.name
		}
	}
	return cut
}

// needsForce reports whether a record after the cut at the step from may stand for an effect that the user does not expect twice.
func needsForce(rec *retryRecord, from string) bool {
	switch {
	case rec.mustNotRepeat: // client packages up to level 12 do not store this, so there such a step can begin unnoticed
		return true
	case rec.begins():
		return isToolStep(rec.name) && rec.name != from
	case rec.kind == success:
		isPartOfChosenStep := strings.HasPrefix(rec.name+"/", from+"/")
		return !isPartOfChosenStep
	}
	// An interruption says that the step was cut off, so nobody knows whether it had its effect.
	return rec.kind == interruption
}
