package projection

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// An envelope is a thread's earlier conversation, which runlog gives to the host of a new run. Hosts send it back in a run's input
// or in a MESSAGES_SNAPSHOT. This file recognises it there, so that the transcript does not record the conversation a second time.
// An envelope is either a list of messages with a mark in their metadata, or a text between two marker lines.
//
// The text of a message is not decoded here. For contentText, it is the body of a JSON string: the bytes between the quotes. For
// contentJSON, it is JSON, usually a list of content parts.

// envelopeMark is a metadata field of every message in an envelope.
const envelopeMark = "runlog.envelope"

// The text form begins and ends with these lines. They contain no characters that JSON escapes, so they can be found in
// the body of a JSON string. The text between them never contains them.
const (
	envelopeBegin = "```runlog-envelope-begin"
	envelopeEnd   = "runlog-envelope-end```"
)

// isFromEnvelope reports whether m comes from an envelope.
func (m *message) isFromEnvelope() bool { return m.meta.find([]byte(envelopeMark)) >= 0 }

// removeEnvelopes removes envelopes in text form from the message's content. If nothing else is left, the message is marked
// as an envelope.
func (m *message) removeEnvelopes() {
	if m.kind != contentText && m.kind != contentJSON || !bytes.Contains(m.text, []byte(envelopeBegin)) {
		return
	}
	for {
		from := bytes.Index(m.text, []byte(envelopeBegin))
		if from < 0 {
			break
		}
		to := m.envelopeEnd(from)
		m.text = append(m.text[:from:from], m.text[to:]...)
	}
	if m.kind == contentText {
		m.text = trimLeadingSpace(m.text)
	}
	if m.isBlank() {
		m.markAsEnvelope()
	}
}

// trimLeadingSpace removes white space from the start of a JSON string's body.
func trimLeadingSpace(body []byte) []byte {
	for {
		switch {
		case len(body) > 0 && body[0] == ' ':
			body = body[1:]
		case len(body) > 1 && body[0] == '\\' && (body[1] == 'n' || body[1] == 'r' || body[1] == 't'):
			body = body[2:]
		default:
			return body
		}
	}
}

// envelopeEnd returns the index in m.text after the envelope that begins at the index from. If the envelope's end marker was cut
// off, the envelope reaches to the end of its JSON string.
func (m *message) envelopeEnd(from int) int {
	end := len(m.text)
	if m.kind == contentJSON {
		for i := from; ; i++ {
			n := bytes.IndexByte(m.text[i:], '"') // find the quote that ends the JSON string
			if n < 0 {
				break
			}
			i += n
			// A quote after an odd number of backslashes is escaped. The difference of the lengths is that number.
			if trimmed := bytes.TrimRight(m.text[from:i], `\`); (i-from-len(trimmed))%2 == 0 {
				end = i
				break
			}
		}
	}
	if n := bytes.Index(m.text[from:end], []byte(envelopeEnd)); n >= 0 {
		return from + n + len(envelopeEnd)
	}
	return end
}

// isBlank reports whether the content is only white space.
func (m *message) isBlank() bool {
	if m.kind == contentText {
		if first, _ := utf8.DecodeRune(m.text); unicode.IsLetter(first) { // most texts need not be decoded
			return false
		}
		return len(bytes.TrimSpace(scan.Text(m.text))) == 0
	}
	// A list of parts is blank if each part has a text that is blank. jsonbytes.KeyBytes decodes a JSON string.
	it := scan.Elements(m.text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		text := scan.Field(v, "text")
		if !scan.IsString(text) || len(bytes.TrimSpace(jsonbytes.KeyBytes(text))) > 0 {
			return false
		}
	}
	return true
}
