package sse

import (
	"bytes"
	"strconv"
)

// End ends the data, and with it the event.
const End = "\n\n"

// AppendID appends the id of an event. The id must not contain a line break.
func AppendID(dst, id []byte) []byte {
	return append(append(append(dst, "id: "...), id...), '\n')
}

// AppendNumberID appends a number as the id of an event.
func AppendNumberID(dst []byte, id uint64) []byte {
	return append(strconv.AppendUint(append(dst, "id: "...), id, 10), '\n')
}

// AppendName appends the name of an event. Standard clients pass only events without a name to their message
// handler.
func AppendName(dst []byte, name string) []byte {
	return append(append(append(dst, "event: "...), name...), '\n')
}

// AppendJSON appends JSON text as the data of an event, in one line, and ends the event.
func AppendJSON(dst, raw []byte) []byte {
	dst = BeginJSON(dst)
	at := len(dst)
	dst = append(dst, raw...)
	Flatten(dst[at:])
	return append(dst, End...)
}

// BeginJSON begins the data of an event as [AppendJSON] does. The caller appends one line and [End].
func BeginJSON(dst []byte) []byte { return append(dst, "data: "...) }

// AppendText appends any text as the data of an event, and ends the event. Every line end in the text begins a new
// data line, so the text can never look like an event. Readers remove one space after the colon, so a line that
// begins with a space gets one more.
func AppendText(dst, text []byte) []byte {
	dst = BeginText(dst)
	atLineStart := true
	for i, c := range text {
		switch {
		case c == '\n' && i > 0 && text[i-1] == '\r': // the second half of a CRLF
		case c == '\n' || c == '\r':
			dst, atLineStart = BeginText(append(dst, '\n')), true
		default:
			if atLineStart && c == ' ' {
				dst = append(dst, ' ')
			}
			dst, atLineStart = append(dst, c), false
		}
	}
	return append(dst, End...)
}

// BeginText begins the data of an event as [AppendText] does, without a space after the colon. The caller appends
// one line that does not begin with a space, and [End].
func BeginText(dst []byte) []byte { return append(dst, "data:"...) }

// Flatten replaces the line breaks in JSON text with spaces. Valid JSON has line breaks only between tokens, so the
// value does not change.
func Flatten(b []byte) {
	for _, c := range [...]byte{'\n', '\r'} {
		rest := b
		for i := bytes.IndexByte(rest, c); i >= 0; i = bytes.IndexByte(rest, c) {
			rest[i] = ' '
			rest = rest[i+1:]
		}
	}
}
