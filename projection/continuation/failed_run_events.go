package continuation

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A retry continues a "chain": a failed run and its failed retries. This file reads the events of one of these runs into the
// [chainHistory]: its step records, the exception of its agent, and its tool calls.

// failedRunReader reads one run of the chain.
type failedRunReader struct {
	history *chainHistory
	run     *Run
	times   hostTimes
}

// read adds what the hosts of r have written. isFirst says that r begins the chain.
func (history *chainHistory) read(log Log, r *Run, isFirst bool) error {
	// If the cluster has ended the run, its closing events begin at end. A retry must see what the hosts have left open.
	end, err := hostEnd(log, r)
	if err != nil {
		return err
	}
	history.output, history.thrown = newRunOutput(), nil // these describe only one run
	reader := failedRunReader{history: history, run: r, times: hostTimes{}}
	return log.Read(r, 0, func(e event.Record) bool {
		if isFirst && history.input == nil && textOf(e.Raw, "type") == "RUN_STARTED" {
			history.input = slices.Clone(scan.Field(e.Raw, "input"))
		}
		if e.Offset >= end {
			return false
		}
		history.bytes += len(e.Raw)
		if event.IsStepRecord(e.Raw) {
			reader.addStepRecord(e)
		} else {
			reader.addEvent(e)
		}
		return true
	})
}

func (r failedRunReader) addStepRecord(e event.Record) {
	history, content := r.history, scan.Field(e.Raw, "event")
	// {"failure":{…}}: the agent has thrown.
	if thrown, ok := parseException(content); ok {
		history.thrown = &thrown
	}
	// {"takes":…}: the agent has taken a queued user message from its inbox.
	if scan.Field(content, "takes") != nil {
		history.timeline.addInboxTake()
	}
	// {"lost":A,"to":B}: the step A was still open when the outcome of the step B ended their race.
	if loser := textOf(content, "lost"); loser != "" {
		history.recordLoss(loser, raceLoss{winner: textOf(content, "to"), awaitable: isTrue(content, "awaitable")})
	}
	// The record begins or ends a step.
	if rec := parseRetryRecord(r.run, content, e.Offset); rec != nil {
		// For a record that other steps may wait for, note how long this host had been in the step's scope.
		r.times.setElapsedMs(rec, e)
		rec.time = e.Time
		history.addRecord(rec)
	}
}

func (history *chainHistory) addRecord(rec *retryRecord) {
	history.hasSteps = true
	history.records = append(history.records, rec)                   // loses the records that a retry leaves out
	history.timeline.records = append(history.timeline.records, rec) // keeps them, for a retry from a step
	if id, ok := rec.endsToolCall(); ok && id == history.interruptedCall {
		history.addResult(id)
	}
	if rec.kind == success {
		// The messages that came as *_CHUNK events have no END, and now count as complete.
		history.output.closeChunkedMessages()
	}
}

// endsToolCall returns the id of the call, if the record is the outcome of a tool's step.
func (rec *retryRecord) endsToolCall() (id string, ok bool) {
	id, isTool := callOf(rec.name)
	return id, isTool && rec.kind.isOutcome()
}

// addEvent reads an event that is no step record.
func (r failedRunReader) addEvent(e event.Record) {
	history := r.history
	typ, message, call := textOf(e.Raw, "type"), textOf(e.Raw, "messageId"), textOf(e.Raw, "toolCallId")
	history.timeline.addEvent(typ, message, call, e.Raw)
	history.output.addEvent(typ, message, call, e.Raw)
	switch typ {
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		history.calls[call], history.usedTools = true, true
	case "TOOL_CALL_RESULT":
		history.usedTools = true
		// A timeout gives a running tool a result that is marked as interrupted. That counts only if the outcome of the tool's
		// step follows: see addRecord.
		if r.run.TimedOut && scan.Field(scan.Field(e.Raw, "metadata"), "interrupted") != nil {
			history.interruptedCall = call
		} else {
			history.addResult(call)
		}
	case "RUN_ERROR":
		// With another code, such as steps_diverged, the error is runlog's own. So the agent has not thrown it on purpose.
		if history.thrown != nil && textOf(e.Raw, "code") != "agent_failed" {
			history.thrown.deliberate = false
		}
	}
}

// recordLoss stores in the last begin record of a step that it has lost a race.
func (history *chainHistory) recordLoss(loser string, l raceLoss) {
	for _, rec := range slices.Backward(history.records) {
		if rec.name == loser && rec.begins() {
			rec.loss = l
			return
		}
	}
}

func (history *chainHistory) addResult(call string) {
	history.results[call] = true
	history.timeline.addResult(call)
}
