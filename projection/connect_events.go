package projection

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Joined converts events for a client that joined a run after its start.
//
// The published AG-UI client stops at the first event that breaks its rules: a RUN_STARTED without ids, the end of a
// step that did not start, RUN_FINISHED while a subagent is open. Agents send such events, and runs keep them as they
// were sent. Joined adds what is missing and removes what the client cannot accept. It also replaces ids that are used
// again by the ids that the snapshot has; see [Names].
type Joined struct {
	names       Names
	run, thread string // JSON strings
	view        clientView
	streams     runStreams
}

// Join returns a Joined for a client that joins a run. transcript must contain the events up to the point where the
// client joins, and must take no more events.
func Join(run event.RunID, thread event.ThreadID, transcript Fold) *Joined {
	j := &Joined{names: *NamesOf(transcript), run: quote(string(run)), thread: quote(string(thread))}
	j.view.reset()
	return j
}

// Event returns what to send to the client for the next event of the run. This is usually the event itself. It can also
// be nothing, or other events before it.
func (j *Joined) Event(raw []byte) [][]byte { return j.Tell(j.names.Event(raw)) }

// Named returns an event of the run with the ids that the snapshot uses.
func (j *Joined) Named(raw []byte) []byte { return j.names.Event(raw) }

// Tell returns what to send to the client for an event that already has the ids of the snapshot.
func (j *Joined) Tell(raw []byte) [][]byte { return j.convert(raw, true) }

// add returns what to send to the client for an event that the run does not have.
func (j *Joined) add(raw []byte) [][]byte { return j.convert(raw, false) }

func (j *Joined) convert(raw []byte, ofRun bool) [][]byte {
	e, err := event.ParseEvent(raw)
	switch {
	case errors.Is(err, event.ErrTooLarge): // a snapshot can be larger than an event
		e.Raw = raw
	case err != nil:
		return nil
	case e.Header.Type == event.TypeUnknown:
		return [][]byte{raw} // the client ignores it
	}
	var f fields
	if e.Header.Flaw != "" && !f.readable(e.Raw) || e.Header.Flaw == "" && !f.parse(e.Raw) {
		return nil
	}
	var before [][]byte
	if !j.view.started && f.typ != event.TypeRunStarted && f.typ != event.TypeRunError {
		before = j.add([]byte(`{"type":"RUN_STARTED"}`))
	}
	if ofRun {
		before = append(before, j.restoreStream(&f)...)
	}
	return append(before, j.pair(&f)...)
}

// pair returns an event and the events that must come before it. It returns nothing if the event ends something that is
// not open.
func (j *Joined) pair(f *fields) [][]byte {
	var before [][]byte
	v := &j.view
	switch f.typ {
	case event.TypeRunStarted:
		if v.started {
			return j.leaveOut(f)
		}
		v.started = true
		f.parse(j.identified(f))
	case event.TypeRunFinished:
		for _, end := range v.ends() {
			before = append(before, j.add(end)...)
		}
		f.parse(j.identified(f))
	case event.TypeTextMessageChunk, event.TypeToolCallChunk, event.TypeReasoningMessageChunk:
		return j.chunk(f)
	case event.TypeTextMessageStart, event.TypeReasoningMessageStart, event.TypeReasoningStart, event.TypeToolCallStart:
		if v.isOpen(f) {
			return j.leaveOut(f)
		}
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent:
		if !v.isOpen(f) {
			if !v.knows(f) {
				return j.leaveOut(f)
			}
			before = j.add(startOf(f)) // more text of a message that has ended
		}
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd, event.TypeReasoningEnd, event.TypeToolCallEnd:
		if v.spans.open[keyOfSpan(f)] == nil {
			return j.leaveOut(f)
		}
	case event.TypeToolCallArgs:
		if !v.isOpen(f) {
			return j.leaveOut(f)
		}
	case event.TypeToolCallResult:
		if j.names.naming.ignoresResult(f) {
			return j.leaveOut(f)
		}
	case event.TypeStepStarted, event.TypeStepFinished, event.TypeSubagentStarted, event.TypeSubagentFinished, event.TypeSubagentError:
		if !v.nests(f) {
			return j.leaveOut(f)
		}
	}
	return append(before, v.take(f))
}

// chunk returns a chunk that matches its stream.
func (j *Joined) chunk(f *fields) (out [][]byte) {
	v := &j.view
	sender := string(f.key(fSubagent))
	if id, ok := v.moved[sender]; ok && !f.has(fMessageID) && !f.has(fToolCallID) {
		raw := without(f.raw, "subagentRunId")
		f.parse(slices.Concat(raw[:len(raw)-1], []byte(","+id+"}")))
	}
	if f.has(fMessageID) || f.has(fToolCallID) {
		key := keyOfSpan(f)
		if v.spans.open[key] != nil { // it continues as chunks
			for _, end := range v.ends(key) {
				out = append(out, j.add(end)...)
			}
		}
		if ln := v.lanes.holding(key); ln != nil && f.has(fSubagent) && string(f.key(fSubagent)) != ln.owner {
			f.parse(without(f.raw, "subagentRunId"))
		} else if ln == nil {
			delete(v.moved, sender)
			if v.claim(f); sender != string(f.key(fSubagent)) {
				v.moved[sender] = string(appendMember(appendMember(nil, "messageId", string(f.get(fMessageID))), "toolCallId", string(f.get(fToolCallID))))
			}
		}
	}
	s := v.lanes.take(f)
	if s.reject {
		return out
	}
	if !s.start && !s.lane.agrees(f) {
		f.parse(without(f.raw, "role", "name", "toolCallName", "parentMessageId"))
	}
	return append(out, f.raw)
}

// leaveOut returns what a client gets instead of an event that it cannot accept. This is usually nothing. But if the
// event would end a stream of chunks, the client gets another event that ends it.
func (j *Joined) leaveOut(f *fields) (out [][]byte) {
	for _, ln := range slices.Clone(j.view.lanes.open) {
		if f.typ == event.TypeRunStarted || f.typ != event.TypeSubagentStarted && ln.owner == string(f.key(fSubagent)) {
			out = append(out, j.endStream(ln)...)
		}
	}
	return out
}

// identified returns a RUN_STARTED or RUN_FINISHED with the ids that the client needs, also in the run's input.
func (j *Joined) identified(f *fields) []byte {
	ids := [][2]string{{"threadId", j.thread}, {"runId", j.run}}
	var edits []edit
	if input := f.get(fInput); f.typ == event.TypeRunStarted && scan.IsObject(input) {
		edits = append(edits, lacking(f.raw, input, append(ids, [2]string{"messages", "[]"}))...)
	}
	if edits = append(edits, lacking(f.raw, f.raw, ids)...); len(edits) == 0 {
		return f.raw
	}
	return splice(f.raw, edits)
}

// lacking returns the edit that adds the missing members to an object of an event.
func lacking(raw, object []byte, wanted [][2]string) []edit {
	var added []byte
	for _, m := range wanted {
		if v := scan.Member(object, m[0]); v == nil || scan.IsNull(v) {
			added = appendMember(added, m[0], m[1])
		}
	}
	if added == nil {
		return nil
	}
	it := scan.Members(object)
	if _, _, some := it.Next(); some {
		added = append([]byte{','}, added...)
	}
	end := cap(raw) - cap(object) + len(object) - 1
	return []edit{{end, end, string(added)}}
}

// readable reads an event at which the client would stop. It removes the members that are the cause.
func (f *fields) readable(raw []byte) bool {
	if !f.parse(raw) && f.typ != event.TypeRunStarted && f.typ != event.TypeRunFinished && f.typ != event.TypeRunError {
		return false
	}
	b := append([]byte(`{"type":"`), f.typ.String()...)
	b = append(b, '"')
	for _, m := range startFields {
		b = appendMember(b, m.name, string(f.get(m.n)))
	}
	switch f.typ {
	case event.TypeRunError:
		message := f.get(fMessage)
		if !scan.IsString(message) {
			message = []byte(`""`)
		}
		b = appendMember(b, "message", string(message))
	case event.TypeRunFinished:
		if with := appendMember(slices.Clone(b), "outcome", interruptsOf(f.get(fOutcome))); f.reads(append(with, '}')) {
			return true
		}
	case event.TypeMessagesSnapshot:
		b = append(appendName(b, "messages"), readableMessages(f.get(fMessages))...)
	case event.TypeTextMessageContent, event.TypeTextMessageChunk, event.TypeReasoningMessageContent, event.TypeReasoningMessageChunk,
		event.TypeToolCallArgs, event.TypeToolCallChunk:
		b = appendMember(b, "delta", string(f.get(fDelta)))
	case event.TypeToolCallResult:
		b = appendMember(b, "content", string(f.get(fContent)))
	}
	return f.reads(append(b, '}'))
}

// reads reports whether the client can read the event, and reads it.
func (f *fields) reads(raw []byte) bool {
	e, err := event.ParseEvent(raw)
	return err == nil && e.Header.Flaw == "" && f.parse(e.Raw)
}

// interruptsOf returns the outcome of a run that waits for answers. In older logs, interrupts can have no reason.
func interruptsOf(outcome []byte) string {
	var b []byte
	it := scan.Elements(scan.Member(outcome, "interrupts"))
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if len(b) > 0 {
			b = append(b, ',')
		}
		if !scan.IsString(scan.Member(v, "reason")) {
			v = without(v, "reason")
			v = append(appendMember(v[:len(v)-1], "reason", `""`), '}')
		}
		b = append(b, v...)
	}
	if b == nil {
		return ""
	}
	return `{"type":"interrupt","interrupts":[` + string(b) + "]}"
}

// readableMessages returns the messages of an array that the client can read.
func readableMessages(list []byte) []byte {
	out := []byte{'['}
	it := scan.Elements(list)
	for m, ok := it.Next(); ok; m, ok = it.Next() {
		e, err := event.ParseEvent(slices.Concat([]byte(`{"type":"MESSAGES_SNAPSHOT","messages":[`), m, []byte("]}")))
		if err != nil || e.Header.Flaw != "" {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = append(out, m...)
	}
	return append(out, ']')
}

// without returns an object without some members.
func without(object []byte, names ...string) []byte {
	b := []byte{'{'}
	it := scan.Members(object)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		if !slices.Contains(names, string(name)) {
			b = appendMember(b, string(name), string(value))
		}
	}
	return append(b, '}')
}
