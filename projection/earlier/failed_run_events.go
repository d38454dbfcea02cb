package earlier

import (
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A retry continues a "chain": a failed run and its failed retries. This file reads the events of one of these runs into a
// [chainHistory]: its step records, the exception of its agent, and the messages and tool calls that it has left open.

// read adds what the hosts of the next run of the chain have written. It first resets the fields that describe only the run that
// was read last.
func (history *chainHistory) read(log Log, r *Run, isFirst bool) error {
	end, err := hostEnd(log, r)
	if err != nil {
		return err
	}
	history.openMessages, history.openCalls, history.allMessages, history.thrown = map[string]bool{}, map[string]bool{}, map[string]bool{}, nil
	history.times = hostTimes{}
	return log.Read(r, 0, func(e event.Record) bool {
		if isFirst && history.input == nil && textOf(e.Raw, "type") == "RUN_STARTED" {
			history.input = slices.Clone(scan.Member(e.Raw, "input"))
		}
		if e.Offset < end {
			history.add(r, e)
		}
		return e.Offset < end
	})
}

// hostEnd returns the offset after the last event that a host has written to the run. If the cluster has ended the run, it has appended
// events that close the open messages and tool calls. These are recognised by their time, which is the run's end time.
func hostEnd(log Log, r *Run) (end event.Offset, err error) {
	// The cluster ends a run that was lost, whose hosts have died too often (both lackedHost), or that has timed out.
	if !r.lackedHost() && !r.TimedOut {
		return r.Tail, nil
	}
	err = log.Read(r, 0, func(e event.Record) bool {
		// An event is from a host if it is older than the end, or if the cluster never writes its kind.
		if e.Time < r.EndedAt || event.IsStepRecord(e.Raw) || r.TimedOut && isStartEvent(textOf(e.Raw, "type")) {
			end = e.Offset + 1
		}
		return true
	})
	return end, err
}

// isStartEvent reports whether an event of a type begins a message or a call. The cluster writes none of these, and a host can write
// one in the millisecond in which its run times out.
func isStartEvent(typ string) bool {
	return strings.HasSuffix(typ, "_START") || strings.HasSuffix(typ, "_CHUNK")
}

// add reads the next event of a run.
func (history *chainHistory) add(r *Run, e event.Record) {
	history.bytes += len(e.Raw)
	if event.IsStepRecord(e.Raw) {
		history.addStepRecord(r, e)
	} else {
		history.addEvent(r, e)
	}
}

func (history *chainHistory) addStepRecord(r *Run, e event.Record) {
	content := scan.Member(e.Raw, "event")
	if thrown, ok := parseException(content); ok {
		history.thrown = &thrown
	}
	// {"takes":N}: an inbox has taken a queued run, with its message. A retry cannot start from a step before that.
	if scan.Member(content, "takes") != nil {
		history.timeline.takenAt = history.timeline.now()
	}
	// {"lost":A,"to":B}: the step A was still open when the outcome of the step B ended their race.
	if loser := textOf(content, "lost"); loser != "" {
		history.recordLoss(loser, raceLoss{winner: textOf(content, "to"), awaitable: isTrue(content, "awaitable")})
	}
	rec := parseRetryRecord(r, content, e.Offset)
	if rec == nil {
		return
	}
	// For a record that other steps may wait for in a replay, note how long its host took to reach it.
	history.times.setElapsedMs(rec, e)
	rec.time = e.Time
	// The timeline keeps all records. history.records, below, later loses those that a retry undoes.
	history.timeline.records = append(history.timeline.records, rec)
	// The tool's result was marked as interrupted, but this outcome follows it. So that result counts after all: see addEvent.
	if id, isTool := callOf(rec.name); isTool && id == history.interruptedCall && rec.kind.isOutcome() {
		history.addResult(id)
	}
	history.records = append(history.records, rec)
	history.hasSteps = true
	// A message that came as chunks has no END event. It counts as complete when a step succeeds.
	if rec.kind == success {
		maps.DeleteFunc(history.openMessages, func(id string, _ bool) bool { return history.chunked[id] })
	}
}

// addEvent reads an event that is no step record.
func (history *chainHistory) addEvent(r *Run, e event.Record) {
	message, call := textOf(e.Raw, "messageId"), textOf(e.Raw, "toolCallId")
	typ := textOf(e.Raw, "type")
	history.timeline.addEvent(typ, message, call, e.Raw)
	switch typ {
	case "TEXT_MESSAGE_START", "REASONING_MESSAGE_START", "TEXT_MESSAGE_CHUNK", "REASONING_MESSAGE_CHUNK":
		if role := textOf(e.Raw, "role"); role == "" || role == "assistant" || role == "reasoning" {
			history.allMessages[message], history.openMessages[message] = true, true
			history.chunked[message] = strings.HasSuffix(typ, "CHUNK")
		}
	case "TEXT_MESSAGE_END", "REASONING_MESSAGE_END":
		delete(history.openMessages, message)
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		history.calls[call], history.usedTools = true, true
		// false means "not open": a call that comes as chunks has no END event to wait for.
		history.openCalls[call] = typ == "TOOL_CALL_START"
	case "RUN_ERROR":
		// With another code, such as steps_diverged, the error is runlog's own. So the agent has not thrown it on purpose.
		if code := textOf(e.Raw, "code"); history.thrown != nil && code != "agent_failed" {
			history.thrown.deliberate = false
		}
	case "TOOL_CALL_END":
		delete(history.openCalls, call)
	case "TOOL_CALL_RESULT":
		history.usedTools = true
		// A timeout gives a running tool a result that is marked as interrupted. The retry counts that result only if a step record
		// with the tool's outcome follows.
		if r.TimedOut && scan.Member(scan.Member(e.Raw, "metadata"), "interrupted") != nil {
			history.interruptedCall = call
		} else {
			history.addResult(call)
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
