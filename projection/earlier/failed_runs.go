package earlier

import (
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// trail is what a chain of failed runs has left.
type trail struct {
	marks               []*mark         // the records that the next run gets
	calls, results      map[string]bool // by the id of the call
	hasSteps, usedTools bool
	input               []byte // of the first run
	bytes               int    // of all events
	timeline            timeline

	// These are of the last run.
	note                    event.RetryNote // of its retry
	thrown                  *exception      // by its agent
	cutOff                  string          // the last call with an interrupted result. After a timeout, that result counts only with a record
	ending                  ending
	cut                     Cut // if the note has From
	undone                  undoing
	pace                    pace
	openMessages, openCalls map[string]bool
	answers                 map[string]bool // all messages that its agent has said
	chunked                 map[string]bool // messages that have no END. A finished step ends them
}

// readTrailOf is readTrail for a retry that exists.
func readTrailOf(log Log, chain []*Run, retry *Run) (*trail, error) {
	note, err := readNote(log, retry)
	if err != nil {
		return nil, err
	}
	return readTrail(log, chain, note)
}

// readTrail returns what the chain has left for a retry with that note.
func readTrail(log Log, chain []*Run, last event.RetryNote) (_ *trail, err error) {
	t := &trail{calls: map[string]bool{}, results: map[string]bool{}, chunked: map[string]bool{}, timeline: newTimeline()}
	for i, r := range chain {
		if t.note = last; i+1 < len(chain) {
			t.note, err = readNote(log, chain[i+1])
		}
		before := len(t.marks)
		if err == nil {
			err = t.read(log, r, i == 0)
		}
		if err != nil {
			return nil, err
		}
		if t.note.From == "" {
			t.undo(r, i > 0 && len(t.marks) == before)
		} else if err := t.goBack(chain[0].Resumes); err != nil {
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
func (t *trail) read(log Log, r *Run, isFirst bool) error {
	end, err := hostEnd(log, r)
	if err != nil {
		return err
	}
	t.openMessages, t.openCalls, t.answers, t.thrown = map[string]bool{}, map[string]bool{}, map[string]bool{}, nil
	t.pace = pace{}
	return log.Read(r, 0, func(e event.Record) bool {
		if isFirst && t.input == nil && textOf(e.Raw, "type") == "RUN_STARTED" {
			t.input = slices.Clone(scan.Member(e.Raw, "input"))
		}
		if e.Offset < end {
			t.take(r, e)
		}
		return e.Offset < end
	})
}

// undo removes the records that the retry of r does not get. stalled says that r was a retry that has stored no step.
func (t *trail) undo(r *Run, stalled bool) {
	agent := agentScope(t.marks, t.note)
	var causes []*call
	if t.note.ByCause && t.thrown != nil {
		causes = agent.causes(*t.thrown)
		if len(causes) == 0 {
			causes = agent.hiddenCause(*t.thrown, stalled && t.note.Forced)
		}
	}
	t.ending = ending{}
	agent.addTo(&t.ending, causes)
	t.undone = undoing{note: t.note, lost: r.lackedHost()}
	t.undone.undo(agent, causes, never.place)
	if r.TimedOut {
		t.ending.causes = slices.DeleteFunc(agent.cutOff(), func(name string) bool { return slices.Contains(t.undone.outrun, name) })
	}
	for _, m := range t.marks {
		if id, isTool := callOf(m.name); isTool && m.kind.isOutcome() {
			t.results[id] = t.results[id] && !m.undone
		}
	}
	t.timeline.addRetry(t.marks, t.openCalls)
	t.marks = slices.DeleteFunc(t.marks, func(m *mark) bool { return m.undone })
}

// excerpt reads the records, and the events to which they refer.
func (t *trail) excerpt(log Log) (*excerpt, error) {
	var x excerpt
	referred := event.Offset(0)
	for _, m := range t.marks {
		if referred += m.refers; referred > maxReferredEvents {
			return nil, errTooLarge
		}
		for at := m.offset - m.refers; at <= m.offset; at++ {
			x.want(m.run, at)
		}
	}
	return &x, x.read(log)
}

func (r *Run) lackedHost() bool { return r.Status == event.StatusLost || r.HostsDied && !r.TimedOut }

// hostEnd returns the offset after the last event of a run's hosts. If the cluster has ended the run, it has closed what was
// open, and has written all these events at one time.
func hostEnd(log Log, r *Run) (end event.Offset, err error) {
	if !r.lackedHost() && !r.TimedOut {
		return r.Tail, nil
	}
	err = log.Read(r, 0, func(e event.Record) bool {
		if e.Time < r.EndedAt || event.IsStepRecord(e.Raw) || r.TimedOut && opens(textOf(e.Raw, "type")) {
			end = e.Offset + 1
		}
		return true
	})
	return end, err
}

// opens reports whether an event of a type begins a message or a call. The cluster writes none of these, and a host can write
// one in the millisecond in which its run times out.
func opens(typ string) bool {
	return strings.HasSuffix(typ, "_START") || strings.HasSuffix(typ, "_CHUNK")
}

func (t *trail) take(r *Run, e event.Record) {
	if t.bytes += len(e.Raw); event.IsStepRecord(e.Raw) {
		content := scan.Member(e.Raw, "event")
		if thrown, ok := parseException(content); ok {
			t.thrown = &thrown
		}
		if scan.Member(content, "takes") != nil {
			t.timeline.takenAt = t.timeline.now()
		}
		if loser := textOf(content, "lost"); loser != "" {
			t.noteLoss(loser, loss{textOf(content, "to"), string(scan.Member(content, "awaitable")) == "true"})
		}
		if m := parseMark(r, content, e.Offset); m != nil {
			t.pace.take(m, e)
			m.time, t.timeline.marks = e.Time, append(t.timeline.marks, m)
			if id, isTool := callOf(m.name); isTool && id == t.cutOff && m.kind.isOutcome() {
				t.addResult(id)
			}
			if t.marks, t.hasSteps = append(t.marks, m), true; m.kind == success {
				maps.DeleteFunc(t.openMessages, func(id string, _ bool) bool { return t.chunked[id] })
			}
		}
		return
	}
	message, call := textOf(e.Raw, "messageId"), textOf(e.Raw, "toolCallId")
	typ := textOf(e.Raw, "type")
	t.timeline.addEvent(typ, message, call, e.Raw)
	switch typ {
	case "TEXT_MESSAGE_START", "REASONING_MESSAGE_START", "TEXT_MESSAGE_CHUNK", "REASONING_MESSAGE_CHUNK":
		if role := textOf(e.Raw, "role"); role == "" || role == "assistant" || role == "reasoning" {
			t.answers[message], t.openMessages[message], t.chunked[message] = true, true, strings.HasSuffix(typ, "CHUNK")
		}
	case "TEXT_MESSAGE_END", "REASONING_MESSAGE_END":
		delete(t.openMessages, message)
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		t.calls[call], t.openCalls[call], t.usedTools = true, typ == "TOOL_CALL_START", true
	case "RUN_ERROR":
		if code := textOf(e.Raw, "code"); t.thrown != nil && code != "agent_failed" { // such as steps_diverged
			t.thrown.meant = false
		}
	case "TOOL_CALL_END":
		delete(t.openCalls, call)
	case "TOOL_CALL_RESULT":
		t.usedTools = true
		if r.TimedOut && scan.Member(scan.Member(e.Raw, "metadata"), "interrupted") != nil {
			t.cutOff = call
		} else {
			t.addResult(call)
		}
	}
}

// noteLoss notes in the last begin of a step that it has lost a race.
func (t *trail) noteLoss(loser string, l loss) {
	for _, m := range slices.Backward(t.marks) {
		if m.name == loser && m.begins() {
			m.loss = l
			return
		}
	}
}

func (t *trail) addResult(call string) {
	t.results[call] = true
	t.timeline.addResult(call)
}
