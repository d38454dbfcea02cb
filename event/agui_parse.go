package event

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event/scan"
)

// This file parses the body of an append into events. It checks their JSON syntax and size, and keeps their bytes.

// MaxDepth limits how deep an event's JSON can be nested, which also limits the recursion of all readers.
const MaxDepth = 256

// SyntaxError says why bytes are not a valid event.
type SyntaxError struct {
	Reason string

	tooLarge bool
}

// Error returns the reason.
func (e *SyntaxError) Error() string { return e.Reason }

// Is reports whether target is [ErrTooLarge] and the event is too large.
func (e *SyntaxError) Is(target error) bool { return e.tooLarge && target == ErrTooLarge }

// ParseEvent checks that raw is one JSON object with a "type" string, and reads its [Header]. The event keeps raw
// itself, not a copy. There are two exceptions, which are corrected so that AG-UI clients can read the event: an
// optional field that is null is removed, and a list that a tool returned becomes a list of content parts. All errors
// are *[SyntaxError].
func ParseEvent(raw []byte) (Event, error) {
	raw = bytes.TrimSpace(raw)
	// The type is not known yet, so this is the highest limit: that of a TOOL_CALL_RESULT. The type's own limit follows below.
	if len(raw) > MaxResultBytes {
		return Event{}, tooLong(len(raw))
	}
	if !utf8.Valid(raw) {
		return Event{}, &SyntaxError{Reason: "the event is not valid UTF-8"}
	}
	if len(raw) == 0 || raw[0] != '{' {
		return Event{}, &SyntaxError{Reason: "the event is not a JSON object"}
	}
	if d := scan.Depth(raw); d > MaxDepth {
		return Event{}, &SyntaxError{Reason: fmt.Sprintf("the event nests deeper than %d", MaxDepth)}
	}
	if !gjson.ValidBytes(raw) {
		return Event{}, &SyntaxError{Reason: "the event is not valid JSON"}
	}
	h, raw, err := parseHeader(raw)
	if err != nil {
		return Event{}, err
	}
	if len(raw) > h.Type.maxBytes() {
		return Event{}, tooLong(len(raw))
	}
	return Event{Raw: raw, Header: h}, nil
}

func tooLong(size int) *SyntaxError {
	return &SyntaxError{fmt.Sprintf("the event has %d bytes; at most %d are allowed", size, MaxEventBytes), true}
}

// ParseBody reads the body of an append: a JSON array of events, one event, or NDJSON. It detects the form from the
// first byte and from what follows the first value. Errors are *[InvalidEvent], with the index of the event, or
// *[TooLarge]. An empty body or array is an *InvalidEvent at 0.
func ParseBody(body []byte) ([]Event, error) {
	b := bytes.TrimSpace(body)
	if len(b) == 0 {
		return nil, &InvalidEvent{0, "the body holds no event"}
	}
	if b[0] == '[' {
		return parseArray(b)
	}
	return parseValues(b)
}

var errBatchEvents = &TooLarge{"events in the batch", MaxBatchEvents}

// parseArray splits [v,v,…] without parsing the values twice.
func parseArray(b []byte) ([]Event, error) {
	var events []Event
	i := scan.SkipSpace(b, 1)
	if i < len(b) && b[i] == ']' {
		return nil, &InvalidEvent{0, "the array holds no event"}
	}
	for {
		end, err := valueEnd(b, i)
		if err != nil {
			return nil, &InvalidEvent{len(events), err.Error()}
		}
		if events, err = appendEvent(events, b[i:end]); err != nil {
			return nil, err
		}
		i = scan.SkipSpace(b, end)
		switch {
		case i >= len(b):
			return nil, &InvalidEvent{len(events) - 1, "the array ends without ]"}
		case b[i] == ',':
			i = scan.SkipSpace(b, i+1)
		case b[i] == ']':
			if scan.SkipSpace(b, i+1) != len(b) {
				return nil, &InvalidEvent{len(events) - 1, "something follows the array"}
			}
			return events, nil
		default:
			return nil, &InvalidEvent{len(events) - 1, "no comma or ] follows the event"}
		}
	}
}

// parseValues divides a sequence of values, with or without white space between them: one event or NDJSON. It also
// accepts indented events one after the other.
func parseValues(b []byte) ([]Event, error) {
	var events []Event
	for i := 0; i < len(b); {
		end, err := valueEnd(b, i)
		if err != nil {
			return nil, &InvalidEvent{len(events), err.Error()}
		}
		if events, err = appendEvent(events, b[i:end]); err != nil {
			return nil, err
		}
		i = scan.SkipSpace(b, end)
	}
	return events, nil
}

func appendEvent(events []Event, raw []byte) ([]Event, error) {
	if len(events) == MaxBatchEvents {
		return nil, errBatchEvents
	}
	e, err := ParseEvent(raw)
	if err != nil {
		return nil, &InvalidEvent{len(events), err.Error()}
	}
	return append(events, e), nil
}

var (
	errNotObject = errors.New("the event is not a JSON object")
	errCutShort  = errors.New("the event is cut short")
)

// valueEnd returns the index after the object that starts at b[i]. It only looks for the matching bracket outside
// strings. ParseEvent checks the rest.
func valueEnd(b []byte, i int) (int, error) {
	if i >= len(b) || b[i] != '{' {
		return 0, errNotObject
	}
	if end := scan.ValueEnd(b, i); end >= 0 {
		return end, nil
	}
	return 0, errCutShort
}
