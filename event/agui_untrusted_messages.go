package event

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// A caller that may only create runs must not be able to instruct the model. So a node marks the system and developer
// messages of such a caller as untrusted. The mark must hold for every JSON parser, so this file also rejects events that
// parsers could read differently, such as those with a repeated field.

// UntrustedKey is a field of the metadata of a system or developer message. With the value true, the message comes
// from a caller that may create runs but not write to them, such as a frontend. It must not become an instruction to a
// model.
const UntrustedKey = "runlog.untrusted"

const untrustedField = `"` + UntrustedKey + `":true`

// MarkUntrusted returns the first events of a run with [UntrustedKey] in each system and developer message of an input
// or a snapshot. All other bytes stay, and events is not changed. The events can be bare, or each the field "chunk" of a record
// of Durable Streams: see [Wrap].
//
// The error is an *[InvalidEvent] if JSON parsers could disagree about such a message, or if an event could write to one
// or remove its mark. It is a *[TooLarge] if the marks do not fit into their event.
func MarkUntrusted(events []Event) ([]Event, error) {
	marked := slices.Clone(events)
	started := map[string]bool{} // the messages of these events
	for i, e := range events {
		m := marker{validator{raw: e.Raw}}
		bare := e.Raw
		if _, _, wrapped := Unwrap(e.Raw); wrapped {
			chunks := matchingFields(e.Raw, "chunk")
			if isAmbiguous(chunks) {
				return nil, &InvalidEvent{i, "the record has more than one chunk"}
			}
			bare = chunks[0].value
		}
		if err := cmp.Or(m.event(bare), checkText(bare, &e.Header, started)); err != nil {
			return nil, &InvalidEvent{i, err.Error()}
		}
		if len(m.edits) == 0 {
			continue
		}
		if m.size() > MaxEventBytes {
			return nil, &TooLarge{What: "bytes of an event with its marks", Limit: MaxEventBytes}
		}
		marked[i].Raw = m.corrected()
	}
	return marked, nil
}

// HasResult reports whether events, bare or wrapped, have the result of a run or of a tool. An agent trusts results, so a caller
// that may only create runs must not send them.
func HasResult(events []Event) bool {
	return slices.ContainsFunc(events, func(e Event) bool {
		if e.Header.Type != TypeRunFinished {
			return e.Header.Type == TypeToolCallResult
		}
		raw := e.Raw
		if _, bare, wrapped := Unwrap(raw); wrapped {
			raw = bare
		}
		return slices.ContainsFunc(matchingFields(raw, "result"), func(s fieldMatch) bool { return !scan.IsNull(s.value) })
	})
}

// fieldMatch is a field that some parser finds under a name.
type fieldMatch struct {
	value []byte
	exact bool // the name also has the same case
}

// matchingFields returns all fields with a name. Parsers differ in which one they keep, and Go's ignores the case.
func matchingFields(object []byte, name string) (found []fieldMatch) {
	fields := scan.Fields(object)
	for n, value, ok := fields.Next(); ok; n, value, ok = fields.Next() {
		if n = scan.Text(n); bytes.EqualFold(n, []byte(name)) {
			found = append(found, fieldMatch{value, string(n) == name})
		}
	}
	return found
}

// isAmbiguous reports whether parsers can disagree about a field.
func isAmbiguous(field []fieldMatch) bool {
	return len(field) > 1 || len(field) == 1 && !field[0].exact
}

// isInstructionRole reports whether a role is system or developer, also for a program that is lax about its form.
func isInstructionRole(role fieldMatch) bool {
	if !scan.IsString(role.value) {
		return false
	}
	name := bytes.TrimSpace(scan.Text(role.value[1 : len(role.value)-1]))
	return bytes.EqualFold(name, []byte("system")) || bytes.EqualFold(name, []byte("developer"))
}

// marker collects the edits that mark the messages of one event. Of the validator, it uses only the event's bytes (raw), the list
// of edits, and the methods that apply them.
type marker struct{ validator }

// event marks the messages of an input and of a snapshot. It ignores the event's type, because that field can be repeated, too.
func (m *marker) event(e []byte) error {
	lists := matchingFields(e, "messages")
	for _, input := range matchingFields(e, "input") {
		lists = append(lists, matchingFields(input.value, "messages")...)
	}
	for _, list := range lists {
		messages := scan.Elements(list.value)
		for i := 0; ; i++ {
			message, ok := messages.Next()
			if !ok {
				break
			}
			if err := m.message(message); err != nil {
				return fmt.Errorf("messages[%d].%w", i, err)
			}
		}
	}
	return nil
}

func (m *marker) message(message []byte) error {
	roles, metadata := matchingFields(message, "role"), matchingFields(message, "metadata")
	switch {
	// JavaScript can turn the array ["system"] into the text "system".
	case slices.ContainsFunc(roles, func(r fieldMatch) bool { return scan.IsArray(r.value) }):
		return errors.New("role is not a string")
	case !slices.ContainsFunc(roles, isInstructionRole):
	case isAmbiguous(roles):
		return errors.New("role must appear once, in lower case")
	case isAmbiguous(metadata):
		return errors.New("metadata must appear at most once, in lower case")
	case len(metadata) == 0:
		m.add(message, `"metadata":{`+untrustedField+`}`)
	case scan.IsNull(metadata[0].value):
		m.replace(metadata[0].value, `{`+untrustedField+`}`)
	case !scan.IsObject(metadata[0].value):
		return errors.New("metadata is not an object")
	default:
		// The caller may have sent the key itself, even several times or in another case. Set each to true, and add the
		// exact spelling if it is missing.
		marks := matchingFields(metadata[0].value, UntrustedKey)
		for _, mark := range marks {
			m.replace(mark.value, "true")
		}
		if !slices.ContainsFunc(marks, func(s fieldMatch) bool { return s.exact }) {
			m.add(metadata[0].value, untrustedField)
		}
	}
	return nil
}

func (m *marker) replace(value []byte, with string) {
	from := scan.Offset(m.raw, value)
	m.edits = append(m.edits, edit{byteRange{from, from + len(value)}, with})
}

// add makes a field the last one of an object.
func (m *marker) add(object []byte, field string) {
	// Unless the object is empty, the new field needs a comma before it.
	if scan.SkipSpace(object, 1) < len(object)-1 {
		field = "," + field
	}
	end := len(object) - 1
	m.replace(object[end:end], field)
}

// checkText rejects an event that could write to a system or developer message, or remove its mark. So text can go only
// to messages that the same events have started. checkText adds those to started.
func checkText(e []byte, h *Header, started map[string]bool) error {
	if slices.ContainsFunc(matchingFields(e, "role"), isInstructionRole) {
		return errors.New("a system or developer message must be in input.messages")
	}
	// This CUSTOM event brings the messages of a queued run into the transcript.
	if slices.ContainsFunc(matchingFields(e, "name"), func(name fieldMatch) bool { return isText(name.value, TakenEventName) }) {
		return errors.New("only a host can write " + TakenEventName)
	}
	for _, metadata := range matchingFields(e, "metadata") {
		if len(matchingFields(metadata.value, UntrustedKey)) > 0 {
			return errors.New("metadata must not have " + UntrustedKey)
		}
	}
	id := string(scan.Field(e, "messageId"))
	switch h.Type {
	case TypeTextMessageStart, TypeReasoningMessageStart:
		started[id] = started[id] || h.Flaw == "" // projections ignore an event that they cannot read
	case TypeTextMessageContent, TypeTextMessageEnd, TypeReasoningMessageContent, TypeReasoningMessageEnd:
		if !started[id] {
			return errors.New("the message has not started in this request")
		}
	}
	return nil
}
