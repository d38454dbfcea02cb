package earlier

import (
	"strings"

	"github.com/runlog/runlog/event"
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
		content := scan.Member(e.Raw, "event")
		rec := parseRetryRecord(r, content, e.Offset)
		// A record with "takes" says that the run has taken a message from its inbox.
		return rec != nil && !isPreparation(rec.name) || scan.Member(content, "takes") != nil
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

// isPreparation reports whether a package can store a step with this name for an agent that calls no step.
func isPreparation(name string) bool {
	return strings.HasPrefix(name, "%summary#") || strings.HasPrefix(name, "%changed:")
}

// StepsThatNeedChildren returns the steps whose child runs a retry needs. chain has the failed runs that it continues. The records do
// not say which steps have a child, so these are candidates. unfinished has the steps for which the retry gets no stored outcome. void
// has the steps that have returned null, as each step does that creates a deferred child.
func StepsThatNeedChildren(log Log, chain []*Run, note event.RetryNote) (unfinished, void []string, err error) {
	t, err := readChain(log, chain, note)
	if err != nil {
		return nil, nil, err
	}
	open := map[string]bool{}
	for _, rec := range t.timeline.records {
		open[rec.name] = true
	}
	for _, rec := range t.records {
		if rec.kind.isOutcome() {
			delete(open, rec.name)
		}
		if rec.hasNullValue && !isPackageStep(rec.name) {
			void = append(void, rec.name)
		}
	}
	return sortedIDs(open), void, nil
}
