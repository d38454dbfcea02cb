package earlier

import (
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A retry continues a failed run with its step records, so that finished steps do not run again. A retry can fail too, so there is a
// "chain": the first failed run and its failed retries. This file reads the events of a chain, and collects what the next retry gets.
//
// The "note" of a retry is its options, stored in its first event. To "undo" a record means to leave it out, so that its step runs
// again. A retry from a chosen step drops what came after that step's start, which is the "cut".

// chainHistory is what a chain of failed runs has left for its retry. [readChain] reads the runs in order. After each run, it
// removes the records that the retry of that run did not get.
type chainHistory struct {
	records             []*retryRecord  // the records that the next run gets
	calls, results      map[string]bool // the tool calls that were made, and those with a result, by their ids
	hasSteps, usedTools bool
	input               []byte // of the first run
	bytes               int    // of all events
	timeline            timeline

	// These are of the last run.
	note                    event.RetryNote // the options of its retry
	thrown                  *exception      // by its agent
	interruptedCall         string          // the last call with an interrupted result. After a timeout, that result counts only with a record
	failure                 scopeFailure
	cut                     Cut // if the note has From
	undone                  undoPlan
	times                   hostTimes
	openMessages, openCalls map[string]bool
	allMessages             map[string]bool // all messages that its agent has written
	chunked                 map[string]bool // messages that have no END. A finished step ends them
}

// readChainOfRetry is readChain for a retry that exists.
func readChainOfRetry(log Log, chain []*Run, retry *Run) (*chainHistory, error) {
	note, err := readNote(log, retry)
	if err != nil {
		return nil, err
	}
	return readChain(log, chain, note)
}

// readChain returns what the chain has left for its next retry. last has the options of that retry.
func readChain(log Log, chain []*Run, last event.RetryNote) (_ *chainHistory, err error) {
	t := &chainHistory{calls: map[string]bool{}, results: map[string]bool{}, chunked: map[string]bool{}, timeline: newTimeline()}
	for i, r := range chain {
		t.note = last
		if i+1 < len(chain) {
			t.note, err = readNote(log, chain[i+1])
		}
		before := len(t.records)
		if err == nil {
			err = t.read(log, r, i == 0)
		}
		if err != nil {
			return nil, err
		}
		if t.note.From == "" {
			t.undo(r, i > 0 && len(t.records) == before)
		} else if err := t.rewindToCut(chain[0].Resumes); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// readNote returns the note in the first event of a retry.
func readNote(log Log, retry *Run) (note event.RetryNote, err error) {
	err = log.Read(retry, 0, func(e event.Record) bool {
		note = event.RetryNoteOf(e.Raw)
		return false
	})
	note.Forced = retry.Forced
	return note, err
}

// read adds what the hosts of the next run of the chain have written.
func (t *chainHistory) read(log Log, r *Run, isFirst bool) error {
	end, err := hostEnd(log, r)
	if err != nil {
		return err
	}
	t.openMessages, t.openCalls, t.allMessages, t.thrown = map[string]bool{}, map[string]bool{}, map[string]bool{}, nil
	t.times = hostTimes{}
	return log.Read(r, 0, func(e event.Record) bool {
		if isFirst && t.input == nil && textOf(e.Raw, "type") == "RUN_STARTED" {
			t.input = slices.Clone(scan.Member(e.Raw, "input"))
		}
		if e.Offset < end {
			t.add(r, e)
		}
		return e.Offset < end
	})
}

// undo removes the records of the steps that the retry of r runs again. stalled says that r was itself a retry, and has stored no step.
func (t *chainHistory) undo(r *Run, stalled bool) {
	agent := agentScope(t.records, t.note)
	var causes []*stepCall
	if t.note.ByCause && t.thrown != nil {
		causes = agent.causes(*t.thrown)
		if len(causes) == 0 {
			causes = agent.hiddenCause(*t.thrown, stalled && t.note.Forced)
		}
	}
	t.failure = scopeFailure{}
	agent.describeFailure(&t.failure, causes)
	t.undone = undoPlan{note: t.note, lost: r.lackedHost()}
	t.undone.undo(agent, causes, never.position)
	if r.TimedOut { // the causes are then the steps that the timeout has cut off
		t.failure.causes = slices.DeleteFunc(agent.openSteps(), func(name string) bool { return slices.Contains(t.undone.outrun, name) })
	}
	for _, m := range t.records {
		if id, isTool := callOf(m.name); isTool && m.kind.isOutcome() {
			t.results[id] = t.results[id] && !m.undone
		}
	}
	t.timeline.addRetry(t.records, t.openCalls)
	t.records = slices.DeleteFunc(t.records, func(m *retryRecord) bool { return m.undone })
}

// excerpt reads the content of the records, and the events to which they refer.
func (t *chainHistory) excerpt(log Log) (*excerpt, error) {
	var x excerpt
	referred := event.Offset(0)
	for _, m := range t.records {
		if referred += m.refers; referred > maxReferredEvents {
			return nil, errTooLarge
		}
		for at := m.offset - m.refers; at <= m.offset; at++ {
			x.want(m.run, at)
		}
	}
	return &x, x.read(log)
}

// lackedHost reports whether the run has ended only because it had no host.
func (r *Run) lackedHost() bool { return r.Status == event.StatusLost || r.HostsDied && !r.TimedOut }

// hostEnd returns the offset after the last event that a host has written to the run. If the cluster has ended the run, it has appended
// events that close the open messages and tool calls. These are recognised by their time, which is the run's end time.
func hostEnd(log Log, r *Run) (end event.Offset, err error) {
	if !r.lackedHost() && !r.TimedOut {
		return r.Tail, nil
	}
	err = log.Read(r, 0, func(e event.Record) bool {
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
func (t *chainHistory) add(r *Run, e event.Record) {
	t.bytes += len(e.Raw)
	if event.IsStepRecord(e.Raw) {
		t.addStepRecord(r, e)
	} else {
		t.addEvent(r, e)
	}
}

func (t *chainHistory) addStepRecord(r *Run, e event.Record) {
	content := scan.Member(e.Raw, "event")
	if thrown, ok := parseException(content); ok {
		t.thrown = &thrown
	}
	if scan.Member(content, "takes") != nil {
		t.timeline.takenAt = t.timeline.now()
	}
	if loser := textOf(content, "lost"); loser != "" {
		t.recordLoss(loser, raceLoss{textOf(content, "to"), string(scan.Member(content, "awaitable")) == "true"})
	}
	m := parseRetryRecord(r, content, e.Offset)
	if m == nil {
		return
	}
	t.times.setElapsedMs(m, e)
	m.time = e.Time
	t.timeline.records = append(t.timeline.records, m)
	if id, isTool := callOf(m.name); isTool && id == t.interruptedCall && m.kind.isOutcome() {
		t.addResult(id)
	}
	t.records = append(t.records, m)
	t.hasSteps = true
	if m.kind == success {
		maps.DeleteFunc(t.openMessages, func(id string, _ bool) bool { return t.chunked[id] })
	}
}

// addEvent reads an event that is no step record.
func (t *chainHistory) addEvent(r *Run, e event.Record) {
	message, call := textOf(e.Raw, "messageId"), textOf(e.Raw, "toolCallId")
	typ := textOf(e.Raw, "type")
	t.timeline.addEvent(typ, message, call, e.Raw)
	switch typ {
	case "TEXT_MESSAGE_START", "REASONING_MESSAGE_START", "TEXT_MESSAGE_CHUNK", "REASONING_MESSAGE_CHUNK":
		if role := textOf(e.Raw, "role"); role == "" || role == "assistant" || role == "reasoning" {
			t.allMessages[message], t.openMessages[message], t.chunked[message] = true, true, strings.HasSuffix(typ, "CHUNK")
		}
	case "TEXT_MESSAGE_END", "REASONING_MESSAGE_END":
		delete(t.openMessages, message)
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		t.calls[call], t.openCalls[call], t.usedTools = true, typ == "TOOL_CALL_START", true
	case "RUN_ERROR":
		if code := textOf(e.Raw, "code"); t.thrown != nil && code != "agent_failed" { // such as steps_diverged
			t.thrown.deliberate = false
		}
	case "TOOL_CALL_END":
		delete(t.openCalls, call)
	case "TOOL_CALL_RESULT":
		t.usedTools = true
		if r.TimedOut && scan.Member(scan.Member(e.Raw, "metadata"), "interrupted") != nil {
			t.interruptedCall = call
		} else {
			t.addResult(call)
		}
	}
}

// recordLoss stores in the last begin record of a step that it has lost a race.
func (t *chainHistory) recordLoss(loser string, l raceLoss) {
	for _, m := range slices.Backward(t.records) {
		if m.name == loser && m.begins() {
			m.loss = l
			return
		}
	}
}

func (t *chainHistory) addResult(call string) {
	t.results[call] = true
	t.timeline.addResult(call)
}
