package continuation

import (
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/event/scan"
)

// This file has two checks that come before the retry of a failed run. [IsIdle] checks whether a later run of the thread has done
// nothing, so that a forced retry can ignore it. [StepsThatNeedChildren] finds the steps whose child runs the retry still needs.

// IsIdle reports whether the events of a run have no step, no tool call and no reply.
func IsIdle(log Log, r *Run) (idle bool, err error) {
	idle = true
	err = log.Read(r, 0, func(e event.Record) bool {
		idle = !showsWork(r, e)
		return idle
	})
	return idle, err
}

// showsWork reports whether an event is part of a step, a tool call or a reply.
func showsWork(r *Run, e event.Record) bool {
	if event.IsStepRecord(e.Raw) {
		content := scan.Field(e.Raw, "event")
		rec := parseRetryRecord(r, content, e.Offset)
		// A record with "takes" says that the run has taken a message from its inbox.
		return rec != nil && !isPreparation(rec.name) || scan.Field(content, "takes") != nil
	}
	switch textOf(e.Raw, "type") {
	case "RUN_STARTED", "RUN_FINISHED", "RUN_ERROR", "CUSTOM", "RAW", "STATE_SNAPSHOT", "STATE_DELTA":
		return false
	case "TEXT_MESSAGE_CONTENT", "TEXT_MESSAGE_END": // the start has the role
		return false
	case "TEXT_MESSAGE_START", "TEXT_MESSAGE_CHUNK":
		return textOf(e.Raw, "role") != "user"
	case "ACTIVITY_SNAPSHOT":
		return textOf(e.Raw, "activityType") != "runlog.summary"
	}
	return true
}

// isPreparation reports whether a step is only bookkeeping of runlog's client packages, and so no work of the agent. Such a step
// writes a summary of the conversation ("%summary#"), or marks which path the run takes at a change of the code ("%changed:").
func isPreparation(name string) bool {
	return strings.HasPrefix(name, "%summary#") || strings.HasPrefix(name, "%changed:")
}

// StepsThatNeedChildren returns the names of the steps whose child runs a retry needs. chain has the failed runs that the retry
// continues, and note has its options. The step records do not say which steps have a child, so both lists are only candidates:
//
//   - unfinished has the steps for which the retry gets no stored outcome.
//   - returnedNull has the steps that have returned null. A step does so when it creates a deferred child, which is a run that
//     starts only after the end of its caller.
func StepsThatNeedChildren(log Log, chain []*Run, note retries.Note) (unfinished, returnedNull []string, err error) {
	history, err := readChain(log, chain, note)
	if err != nil {
		return nil, nil, err
	}
	withoutOutcome := map[string]bool{}
	// The timeline has all step records of the chain, also those that are undone. history.records has only those that the retry
	// gets.
	for _, rec := range history.timeline.records {
		withoutOutcome[rec.name] = true
	}
	for _, rec := range history.records {
		if rec.kind.isOutcome() {
			delete(withoutOutcome, rec.name)
		}
		// A package step is one that a client package has made for its own bookkeeping.
		if rec.hasNullValue && !isPackageStep(rec.name) {
			returnedNull = append(returnedNull, rec.name)
		}
	}
	return sortedIDs(withoutOutcome), returnedNull, nil
}
