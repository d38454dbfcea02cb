package connect

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Joined repairs the events for a client that has connected to a run after its start. Such a client "joins" the run.
//
// The published AG-UI client stops at the first event that breaks its rules: a RUN_STARTED without ids, the end of a
// step that did not start, RUN_FINISHED while a subagent is open. Agents send such events, and runs keep them as they
// were sent. Joined adds what is missing and removes what the client cannot accept. It also replaces ids that are used
// again by the ids that the snapshot has; see [projection.Names]. The snapshot is the MESSAGES_SNAPSHOT that the client got when it joined.
//
// Messages, calls, steps and subagents are spans: they have a start and an end event. A stream is a message or call that comes
// as *_CHUNK events instead. Each agent or subagent has at most one open stream.
//
// The field client mirrors what is open in the client, and its method apply records an event that is sent there. The field
// streams has the streams that are open in the run, which can differ.
//
// The private methods get the current event as f, an [agui.Event]. To correct the event, they build new JSON and call f.Parse
// with it. So the caller's f changes, too.
type Joined struct {
	names       projection.Names
	run, thread string // JSON strings
	client      clientState
	streams     runStreams
}

// Join returns a Joined for a client that joins a run. transcript must contain the events up to the point where the
// client joins, and must take no more events.
func Join(run event.RunID, thread event.ThreadID, transcript projection.Fold) *Joined {
	j := &Joined{names: *projection.NamesOf(transcript), run: jsonbytes.Quote(string(run)), thread: jsonbytes.Quote(string(thread))}
	j.client.reset()
	return j
}

// Event returns what to send to the client for the next event of the run. This is usually the event itself. It can also
// be nothing, or other events before it.
func (j *Joined) Event(raw []byte) [][]byte { return j.Tell(j.names.Event(raw)) }

// Named replaces the ids in an event of the run by those that the snapshot uses. [Joined.Event] is Named followed by [Joined.Tell].
// A caller uses the two separately if it must see the event with its new ids in between.
func (j *Joined) Named(raw []byte) []byte { return j.names.Event(raw) }

// Tell repairs an event that already has the ids of the snapshot, and returns what to send to the client.
func (j *Joined) Tell(raw []byte) [][]byte { return j.convert(raw, true) }

// synthesize returns what to send to the client for an event that the run does not have.
func (j *Joined) synthesize(raw []byte) [][]byte { return j.convert(raw, false) }

// convert returns the events for the client. ofRun is false for an event that Joined has made itself.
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
	var f agui.Event
	var usable bool
	// A flaw is a field that the client would reject. Only lenient runs store such events.
	if e.Header.Flaw == "" {
		usable = f.Parse(e.Raw)
	} else {
		usable = parseRepaired(&f, e.Raw)
	}
	if !usable {
		return nil
	}
	var before [][]byte
	// The client needs a RUN_STARTED first. pairUp adds the ids to this one.
	if !j.client.started && f.Type != event.TypeRunStarted && f.Type != event.TypeRunError {
		before = j.synthesize([]byte(`{"type":"RUN_STARTED"}`))
	}
	if ofRun {
		// If the event continues a stream of chunks that has ended for the client, open that stream again.
		before = append(before, j.restoreStream(&f)...)
	}
	return append(before, j.pairUp(&f)...)
}

// pairUp makes the starts and ends of messages, calls, steps and subagents fit together for the client. It returns the event, after
// the events that must come before it. It drops an event that starts something open, or that continues or ends something that is
// not open: see [Joined.substitute].
func (j *Joined) pairUp(f *agui.Event) [][]byte {
	var before [][]byte
	client := &j.client
	switch f.Type {
	case event.TypeRunStarted:
		if client.started {
			return j.substitute(f)
		}
		client.started = true
		f.Parse(j.withRunIDs(f))
	// The client accepts the end of a run only if nothing is open.
	case event.TypeRunFinished:
		for _, end := range client.endEvents() {
			before = append(before, j.synthesize(end)...)
		}
		f.Parse(j.withRunIDs(f))
	case event.TypeTextMessageChunk, event.TypeToolCallChunk, event.TypeReasoningMessageChunk:
		return j.chunk(f)
	case event.TypeTextMessageStart, event.TypeReasoningMessageStart, event.TypeReasoningStart, event.TypeToolCallStart:
		if client.isOpen(f) {
			return j.substitute(f)
		}
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent:
		if !client.isOpen(f) {
			if !client.hasMessage(f) {
				return j.substitute(f)
			}
			before = j.synthesize(restartEvent(f)) // more text of a message that has ended
		}
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd, event.TypeReasoningEnd, event.TypeToolCallEnd:
		if client.spans.Open[keyOfSpan(f)] == nil {
			return j.substitute(f)
		}
	case event.TypeToolCallArgs:
		if !client.isOpen(f) {
			return j.substitute(f)
		}
	// The transcript ignores some results, such as that of a withdrawn call. The client must not get them either.
	case event.TypeToolCallResult:
		if j.names.IgnoresResult(f) {
			return j.substitute(f)
		}
	case event.TypeStepStarted, event.TypeStepFinished, event.TypeSubagentStarted, event.TypeSubagentFinished, event.TypeSubagentError:
		// This call also corrects f if the event names the wrong agent.
		if !client.admitStepOrSubagent(f) {
			return j.substitute(f)
		}
	}
	return append(before, client.apply(f))
}

// chunk corrects a chunk so that it matches the client's stream. It returns the chunk, and the events that must come before it.
func (j *Joined) chunk(f *agui.Event) (out [][]byte) {
	client := &j.client
	sender := string(f.Key(agui.FieldSubagent))
	// The first chunk of this sender's stream was given to another agent: see [clientState.correctChunkOwner]. A later chunk
	// without an id would not find that stream. So it loses its subagentRunId, and gets idField, such as "messageId":"m1".
	if idField, ok := client.reassigned[sender]; ok && !f.Has(agui.FieldMessageID) && !f.Has(agui.FieldToolCallID) {
		raw := jsonbytes.WithoutFields(f.Raw, "subagentRunId")
		f.Parse(slices.Concat(raw[:len(raw)-1], []byte(","+idField+"}")))
	}
	if f.Has(agui.FieldMessageID) || f.Has(agui.FieldToolCallID) {
		key := keyOfSpan(f)
		if client.spans.Open[key] != nil { // a span with a START event continues as chunks
			for _, end := range client.endEvents(key) {
				out = append(out, j.synthesize(end)...)
			}
		}
		client.correctChunkOwner(f, key, sender)
	}
	result := client.chunks.Apply(f)
	// The client could not assign the chunk to a stream, so it is dropped.
	if result.Reject {
		return out
	}
	// The client stops at a later chunk whose fields differ from those of the first one.
	if !result.Start && !result.Stream.MatchesFirstChunk(f) {
		f.Parse(jsonbytes.WithoutFields(f.Raw, "role", "name", "toolCallName", "parentMessageId"))
	}
	return append(out, f.Raw)
}

// correctChunkOwner corrects the subagentRunId of a chunk that has an id. A chunk that continues another agent's stream loses it. A
// chunk that opens a stream must name the owner of its message or call.
func (v *clientState) correctChunkOwner(f *agui.Event, key agui.SpanKey, sender string) {
	if stream := v.chunks.WithSpan(key); stream != nil {
		if f.Has(agui.FieldSubagent) && string(f.Key(agui.FieldSubagent)) != stream.Owner {
			f.Parse(jsonbytes.WithoutFields(f.Raw, "subagentRunId"))
		}
		return
	}
	delete(v.reassigned, sender)
	v.recordOwner(f) // this also rewrites the subagentRunId in f, if the message or call belongs to another agent
	if sender != string(f.Key(agui.FieldSubagent)) {
		// Keep the id as a piece of JSON, which [Joined.chunk] adds to the sender's later chunks.
		idField := jsonbytes.AppendField(nil, "messageId", string(f.Get(agui.FieldMessageID)))
		idField = jsonbytes.AppendField(idField, "toolCallId", string(f.Get(agui.FieldToolCallID)))
		v.reassigned[sender] = string(idField)
	}
}

// substitute returns what a client gets instead of an event that it cannot accept. This is usually nothing. But in AG-UI, a
// stream of chunks has no end event: it ends when another event follows. If the dropped event would have ended a stream, the
// client gets a harmless event that does so.
func (j *Joined) substitute(f *agui.Event) (out [][]byte) {
	for _, stream := range slices.Clone(j.client.chunks.Open) {
		// A RUN_STARTED would end all streams, a SUBAGENT_STARTED none, and any other event that of its own agent.
		if f.Type == event.TypeRunStarted || f.Type != event.TypeSubagentStarted && stream.Owner == string(f.Key(agui.FieldSubagent)) {
			out = append(out, j.endStream(stream)...)
		}
	}
	return out
}

// withRunIDs returns a RUN_STARTED or RUN_FINISHED with the ids that the client needs, also in the run's input.
func (j *Joined) withRunIDs(f *agui.Event) []byte {
	ids := []defaultField{{"threadId", j.thread}, {"runId", j.run}}
	var edits []jsonbytes.Edit
	if input := f.Get(agui.FieldInput); f.Type == event.TypeRunStarted && scan.IsObject(input) {
		edits = append(edits, addMissingFields(f.Raw, input, append(ids, defaultField{"messages", "[]"}))...)
	}
	edits = append(edits, addMissingFields(f.Raw, f.Raw, ids)...)
	if len(edits) == 0 {
		return f.Raw
	}
	return jsonbytes.Splice(f.Raw, edits)
}

// defaultField is a field that the client needs, with the JSON value that it gets if it is missing.
type defaultField struct{ name, value string }

// addMissingFields returns the edit that adds the missing fields to object, which must be a slice of the event raw.
func addMissingFields(raw, object []byte, wanted []defaultField) []jsonbytes.Edit {
	var added []byte
	for _, m := range wanted {
		if v := scan.Field(object, m.name); v == nil || scan.IsNull(v) {
			added = jsonbytes.AppendField(added, m.name, m.value)
		}
	}
	if added == nil {
		return nil
	}
	it := scan.Fields(object)
	if _, _, hasFields := it.Next(); hasFields {
		added = append([]byte{','}, added...)
	}
	// The difference of the capacities is where object begins in raw. The fields go before its closing brace.
	end := cap(raw) - cap(object) + len(object) - 1
	return []jsonbytes.Edit{{From: end, To: end, Text: string(added)}}
}

// parseRepaired parses an event at which the client would stop. It keeps only the fields that the client needs, and reports
// whether the client can then read the event.
func parseRepaired(f *agui.Event, raw []byte) bool {
	// Drop an event that does not say what it is about. But the run's start and end must reach the client in any case.
	if !f.Parse(raw) && f.Type != event.TypeRunStarted && f.Type != event.TypeRunFinished && f.Type != event.TypeRunError {
		return false
	}
	b := append([]byte(`{"type":"`), f.Type.String()...)
	b = append(b, '"')
	// Copy the fields that identify the event: its ids, its names and its role. The switch adds the content.
	for _, m := range agui.StartFields {
		b = jsonbytes.AppendField(b, m.Name, string(f.Get(m.Field)))
	}
	switch f.Type {
	case event.TypeRunError:
		message := f.Get(agui.FieldMessage)
		if !scan.IsString(message) {
			message = []byte(`""`)
		}
		b = jsonbytes.AppendField(b, "message", string(message))
	// Keep the interrupts if they can be made valid. Otherwise the event has no outcome.
	case event.TypeRunFinished:
		if withOutcome := jsonbytes.AppendField(slices.Clone(b), "outcome", interruptOutcome(f.Get(agui.FieldOutcome))); parseIfValid(f, append(withOutcome, '}')) {
			return true
		}
	case event.TypeMessagesSnapshot:
		b = append(jsonbytes.AppendFieldName(b, "messages"), readableMessages(f.Get(agui.FieldMessages))...)
	case event.TypeTextMessageContent, event.TypeTextMessageChunk, event.TypeReasoningMessageContent, event.TypeReasoningMessageChunk,
		event.TypeToolCallArgs, event.TypeToolCallChunk:
		b = jsonbytes.AppendField(b, "delta", string(f.Get(agui.FieldDelta)))
	case event.TypeToolCallResult:
		b = jsonbytes.AppendField(b, "content", string(f.Get(agui.FieldContent)))
	}
	return parseIfValid(f, append(b, '}'))
}

// parseIfValid parses an event if the client can read it, and reports whether it can.
func parseIfValid(f *agui.Event, raw []byte) bool {
	e, err := event.ParseEvent(raw)
	return err == nil && e.Header.Flaw == "" && f.Parse(e.Raw)
}

// interruptOutcome returns a valid outcome with the interrupts of this one, or "" if it has none. In older logs, an interrupt
// can lack its reason, and then gets an empty one.
func interruptOutcome(outcome []byte) string {
	var b []byte
	it := scan.Elements(scan.Field(outcome, "interrupts"))
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if len(b) > 0 {
			b = append(b, ',')
		}
		if !scan.IsString(scan.Field(v, "reason")) {
			v = jsonbytes.WithoutFields(v, "reason")
			v = append(jsonbytes.AppendField(v[:len(v)-1], "reason", `""`), '}')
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
