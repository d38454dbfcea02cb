package event

import "github.com/tidwall/gjson"

// This file reads the [Header] of an event. The same pass validates the event: see agui_validation.go.
// The "published client" is AG-UI's own client library. A [validator] checks an event against what that client accepts. It
// notes the first error that it cannot correct (the "flaw"), and collects edits for the others, such as removing a null field.
// A byteRange is the position of a JSON value in the event, with its quotes. It is zero if the value is absent.

// MaxHeaderID is the maximum size of ids inside events. Ids are kept while they are open, and hashed when they are
// used.
const MaxHeaderID = 1024

// parseHeader reads the header of an event, which must be a valid JSON object. It returns the event as it is to be
// stored. This is raw itself, unless the published client would fail at something in it that can be corrected. If a
// name appears more than once, the last field counts, as in JSON.parse.
func parseHeader(raw []byte) (Header, []byte, error) {
	s := validator{raw: raw}
	var buf [12]objectField // room for the fields of a usual event
	list := s.fields(byteRange{0, len(raw)}, buf[:0])
	typ, named := s.typeAt(findField(list, "type"))
	if !named {
		return Header{}, nil, &SyntaxError{Reason: `the event has no "type" string`}
	}
	h := Header{Type: typ}
	if h.Type == TypeUnknown {
		return h, raw, nil
	}
	s.event(h.Type, list)
	// Apply the edits, and parse the corrected event. An event that has reached maxEdits stays as it is: further errors are flaws.
	if len(s.edits) > 0 && len(s.edits) < maxEdits {
		if size := s.size(); size > h.Type.maxBytes() {
			return Header{}, nil, tooLong(size)
		}
		return parseHeader(s.corrected()) // after an edit, the following values have other positions
	}
	s.fill(&h)
	// Only one CUSTOM event has its name in the header: the one that brings the messages of a queued run into this run.
	if h.Type == TypeCustom && isText(s.text(findField(list, "name")), TakenEventName) {
		h.ID = TakenEventName
	}
	return h, raw, nil
}

// typeAt returns the event type whose name is at v. named is false if there is no name.
func (s *validator) typeAt(v byteRange) (t Type, named bool) {
	// Fast path: look up the bytes between the two quotes. A name with escapes, or an unknown one, is decoded below.
	if v.to-v.from > 2 {
		if t, known := typesByName[string(s.raw[v.from+1:v.to-1])]; known && s.first(v) == '"' { // allocates nothing
			return t, true
		}
	}
	name := s.stringAt(v)
	return TypeOf(name), name != ""
}

// event validates an event's fields, queues the edits that correct them, and stores the positions of the values that the header needs.
func (s *validator) event(t Type, list []objectField) {
	s.entries += len(list) // the published client fails at more than maxClientEntries fields and elements in one event
	attributes := schemas[t]
	for i := range attributes {
		attr := &attributes[i]
		v := findField(list, attr.name)
		// attr.into says which field of the header gets the value.
		s.headerValues[attr.into] = v
		s.attribute(attr, list, v)
	}
	// Add the edits that cut out the fields which s.attribute has marked as removed.
	s.remove(byteRange{0, len(s.raw)}, list)
	if s.entries > maxClientEntries && s.flaw == "" {
		s.flaw = "it has more members than clients read"
	}
}

// fill sets the header's fields that its type has.
func (s *validator) fill(h *Header) {
	h.Flaw = s.flaw
	h.ID = s.id(headerID)
	h.MessageID = s.id(headerMessageID)
	h.SubagentRunID = s.id(headerSubagent) // the subagent that has sent the event, or "" for the agent itself
	h.RunID, h.ThreadID, h.ParentRunID = RunID(s.id(headerRunID)), ThreadID(s.id(headerThreadID)), RunID(s.id(headerParentRunID))
	// Named: a TOOL_CALL_CHUNK has a toolCallName. The first test skips a value that is absent or has only its two quotes.
	h.Named = s.headerValues[headerNamed].to-s.headerValues[headerNamed].from > 2 && s.id(headerNamed) != ""
	// Dialogue lists the interrupts that a RUN_STARTED resumes, or that a RUN_FINISHED raises.
	if v := s.headerValues[headerInput]; v.to != 0 {
		h.Dialogue = h.resumeEntries(gjson.ParseBytes(s.text(v)))
	}
	if v := s.headerValues[headerOutcome]; v.to != 0 {
		outcome := gjson.ParseBytes(s.text(v))
		if h.Outcome = outcomeOf(outcome); h.Outcome == OutcomeInterrupt {
			h.Dialogue = h.raisedInterrupts(outcome)
		}
	}
}

// id returns a string field, cut to MaxHeaderID bytes.
func (s *validator) id(n headerField) string {
	id := s.stringAt(s.headerValues[n])
	return id[:min(len(id), MaxHeaderID)]
}

func (h *Header) flaw(reason string) {
	if h.Flaw == "" {
		h.Flaw = reason
	}
}

// outcomeOf reads RUN_FINISHED.outcome. An outcome that it cannot read means success, as in the published client.
func outcomeOf(v gjson.Result) Outcome {
	switch v.Get("type").Str {
	case "interrupt":
		return OutcomeInterrupt
	case "cancelled":
		return OutcomeCancelled
	}
	return OutcomeSuccess
}
