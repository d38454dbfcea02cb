package replay

import (
	"bytes"
)

// This file finds the bounds of the events in the buffer of an [eventStream]. It only counts brackets and skips strings: the events
// are parsed afterwards. An event can arrive in parts, so the scan keeps its state between calls.
//
// In the stream, at is the next byte of buf to scan, start is where the current event begins, and index counts the events so far.

// scanState is where in the JSON text the scan is.
type scanState struct {
	// Inside an event.
	open    int  // the number of open brackets and braces. 0: between two events
	quoted  bool // inside a string
	escaped bool // directly after a backslash in a string

	// Between events.
	mark        int  // how many bytes of a byte-order mark were skipped
	begun       bool // the first event or the "[" of the array has come
	array       bool // the body is an array
	needsComma  bool // an element of the array has ended, and no comma has followed yet
	arrayClosed bool // the array's "]" has come
}

// byteOrderMark can be at the start of a body, because some editors write it.
const byteOrderMark = "\ufeff"

// scan returns the next complete object in the buffer, or nil if there is none yet. The object is a slice of
// the buffer.
func (s *eventStream) scan() ([]byte, error) {
	for ; s.at < len(s.buf); s.at++ {
		// Inside a string, jump to the next quote or backslash.
		if s.quoted && !s.escaped {
			if s.at += plainPrefixLen(s.buf[s.at:]); s.at == len(s.buf) {
				break
			}
		}
		c := s.buf[s.at]
		if s.open > 0 {
			if s.scanInEvent(c) {
				raw := s.buf[s.start : s.at+1]
				s.at++
				s.start, s.needsComma = s.at, s.array
				return raw, nil
			}
			continue
		}
		if err := s.scanBetweenEvents(c); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// plainPrefixLen returns how many bytes of a string come before its next quote or backslash.
func plainPrefixLen(b []byte) int {
	n := bytes.IndexByte(b, '"')
	if n < 0 {
		n = len(b)
	}
	if back := bytes.IndexByte(b[:n], '\\'); back >= 0 {
		return back
	}
	return n
}

// scanInEvent handles one byte of an object and reports whether it is the last.
func (s *eventStream) scanInEvent(c byte) bool {
	switch {
	case s.escaped:
		s.escaped = false
	case s.quoted && c == '\\':
		s.escaped = true
	case c == '"':
		s.quoted = !s.quoted
	case s.quoted:
	case c == '{' || c == '[':
		s.open++
	case c == '}' || c == ']':
		s.open--
		return s.open == 0
	}
	return false
}

// scanBetweenEvents handles one byte outside of all objects.
func (s *eventStream) scanBetweenEvents(c byte) error {
	if !s.begun && s.mark < len(byteOrderMark) && c == byteOrderMark[s.mark] {
		s.mark++
		s.start = s.at + 1
		return nil
	}
	space := c == ' ' || c == '\t' || c == '\n' || c == '\r'
	switch {
	case space:
	case s.arrayClosed:
		return s.invalid("something follows the array")
	// An event begins. In an array, a comma must have come since the last one.
	case c == '{' && !s.needsComma:
		s.begun, s.open, s.start = true, 1, s.at
		return nil
	// The body is an array.
	case c == '[' && !s.begun:
		s.begun, s.array = true, true
	case s.array && c == ',' && s.needsComma:
		s.needsComma = false
	// The array ends, after an element or as an empty one. A trailing comma is an error.
	case s.array && c == ']' && (s.needsComma || s.index == 0):
		s.arrayClosed = true
	default:
		return s.invalid("the event is not a JSON object")
	}
	s.start = s.at + 1
	return nil
}
