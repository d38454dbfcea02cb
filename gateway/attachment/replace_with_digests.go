package attachment

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// An attachment is a long base64 text in a JSON string, such as an image. A reader can ask to get a short reference instead:
// a mark, which is a random text that the reader has chosen, followed by the attachment's digest. It then fetches each
// attachment only once. This file finds and replaces attachments in JSON text, without decoding the JSON.

// MinBytes is the length of the shortest attachment. A shorter text is not worth a request.
const MinBytes = 4 << 10

// DigestBytes is the length of a digest.
const DigestBytes = 32

// Digest names an attachment by the first half of its SHA-256, in hex.
func Digest(attachment []byte) string {
	sum := sha256.Sum256(attachment)
	return hex.EncodeToString(sum[:DigestBytes/2])
}

// In returns the attachments of an event, with their JSON escapes. Unlike [Replace], it looks at all fields. So it finds
// each attachment that Replace can have removed from a response that was computed from this event.
func In(event []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for s := range longStrings(event) {
			for attachment := range base64Texts(s.body) {
				if !yield(attachment) {
					return
				}
			}
		}
	}
}

// Replace returns a text with mark and a digest instead of each attachment. The text is JSON, or whole server-sent events.
// The argument text is not modified.
func Replace(text []byte, mark string) []byte {
	return replace(text, mark, files(text))
}

// files returns the attachments of a text that are in fields for files: see [longString.holdsFiles].
func files(text []byte) (all [][]byte) {
	for s := range longStrings(text) {
		if s.holdsFiles() {
			all = slices.AppendSeq(all, base64Texts(s.body))
		}
	}
	return all
}

// replace is Replace for some attachments. They are slices of the text, in their order.
func replace(text []byte, mark string, attachments [][]byte) []byte {
	var out []byte
	done := 0
	for _, attachment := range attachments {
		start := scan.Offset(text, attachment)
		out = append(append(append(out, text[done:start]...), mark...), Digest(attachment)...)
		done = start + len(attachment)
	}
	if out == nil {
		return text
	}
	return append(out, text[done:]...)
}

// longString is a JSON string that can hold an attachment.
type longString struct {
	body  []byte
	field []byte // the name of the field whose value it is, or nil
	role  []byte // the value of the last field "role" before it in the same event, or nil
}

// holdsFiles reports whether the string is in a field for files. Texts and arguments are not: they are joined from deltas,
// so no event has them as a whole.
func (s longString) holdsFiles() bool {
	switch string(s.field) {
	case "value", "data", "url":
		return true
	// The content of a tool's result can have files. It is in a message with the role "tool", or in an event without a role.
	case "content":
		return s.role == nil || string(s.role) == "tool"
	}
	return false
}

// longStrings yields the JSON strings of a text that are long enough for an attachment. It jumps from string to string, and
// looks only at the text between two of them.
func longStrings(text []byte) iter.Seq[longString] {
	return func(yield func(longString) bool) {
		var s longString
		for at := 0; len(text)-at > MinBytes; {
			gap := bytes.IndexByte(text[at:], '"')
			if gap < 0 {
				return
			}
			between, end := text[at:at+gap], scan.StringEnd(text, at+gap)
			if end < 0 {
				return
			}
			s.field = nil
			// After a colon, this string is a value. s.body still has the previous string, which is the name of its field.
			if string(bytes.TrimSpace(between)) == ":" {
				s.field = s.body
			} else if bytes.Contains(between, []byte("data:")) {
				s.role = nil // the next server-sent event begins
			}
			s.body, at = text[at+gap+1:end-1], end
			if string(s.field) == "role" {
				s.role = s.body
			}
			if len(s.body) >= MinBytes && !yield(s) {
				return
			}
		}
	}
}

// base64Texts returns the long sequences of base64 characters in the body of a JSON string. It never splits an escape sequence.
func base64Texts(body []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		// The current sequence is body[start:at]. It continues across an escaped base64 character, and ends at anything else.
		for start, at := 0, 0; len(body)-start >= MinBytes; {
			for at < len(body) && isBase64[body[at]] {
				at++
			}
			size, continues := escapeAt(body[at:])
			if !continues {
				if at-start >= MinBytes && !yield(body[start:at]) {
					return
				}
				start = at + size
			}
			at += size
		}
	}
}

// escapeAt returns the size of the escape sequence or other byte at the start of b, and whether it is a character of base64.
// PHP escapes "/", .NET "+", and Gson "=".
func escapeAt(b []byte) (size int, base64 bool) {
	switch {
	case len(b) < 2 || b[0] != '\\':
		return 1, false
	case b[1] != 'u' || len(b) < 6:
		return 2, b[1] == '/'
	}
	return 6, bytes.EqualFold(b[2:6], []byte("002b")) || bytes.EqualFold(b[2:6], []byte("003d"))
}

var isBase64 = func() (is [256]bool) {
	for _, c := range "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=" {
		is[c] = true
	}
	return is
}()
