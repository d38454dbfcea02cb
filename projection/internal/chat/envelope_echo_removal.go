package chat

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
// The text of a message is not decoded here. For ContentText, it is the body of a JSON string: the bytes between the quotes. For
// ContentJSON, it is JSON, usually a list of content parts.

// EnvelopeMark is a metadata field of every message in an envelope.
const EnvelopeMark = "runlog.envelope"

// The text form begins and ends with these lines. They contain no characters that JSON escapes, so they can be found in
// the body of a JSON string. The text between them never contains them.
const (
	EnvelopeBegin = "```runlog-envelope-begin"
	EnvelopeEnd   = "runlog-envelope-end```"
)

// IsFromEnvelope reports whether m comes from an envelope.
func (m *Message) IsFromEnvelope() bool { return m.Meta.find([]byte(EnvelopeMark)) >= 0 }

// removeEnvelopes removes envelopes in text form from the message's content. If nothing else is left, the message is marked
// as an envelope.
func (m *Message) removeEnvelopes() {
	if m.Kind != ContentText && m.Kind != ContentJSON || !bytes.Contains(m.Text, []byte(EnvelopeBegin)) {
		return
	}
	for {
		from := bytes.Index(m.Text, []byte(EnvelopeBegin))
		if from < 0 {
			break
		}
		to := m.envelopeEnd(from)
		m.Text = append(m.Text[:from:from], m.Text[to:]...)
	}
	if m.Kind == ContentText {
		m.Text = trimLeadingSpace(m.Text)
	}
	if m.IsBlank() {
		m.MarkAsEnvelope()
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

// EnvelopeEnd returns the index in m.text after the envelope that begins at the index from. If the envelope's end marker was cut
// off, the envelope reaches to the end of its JSON string.
func (m *Message) envelopeEnd(from int) int {
	end := len(m.Text)
	if m.Kind == ContentJSON {
		for i := from; ; i++ {
			n := bytes.IndexByte(m.Text[i:], '"') // find the quote that ends the JSON string
			if n < 0 {
				break
			}
			i += n
			// A quote after an odd number of backslashes is escaped. The difference of the lengths is that number.
			if trimmed := bytes.TrimRight(m.Text[from:i], `\`); (i-from-len(trimmed))%2 == 0 {
				end = i
				break
			}
		}
	}
	if n := bytes.Index(m.Text[from:end], []byte(EnvelopeEnd)); n >= 0 {
		return from + n + len(EnvelopeEnd)
	}
	return end
}

// IsBlank reports whether the content is only white space.
func (m *Message) IsBlank() bool {
	if m.Kind == ContentText {
		if first, _ := utf8.DecodeRune(m.Text); unicode.IsLetter(first) { // most texts need not be decoded
			return false
		}
		return len(bytes.TrimSpace(scan.Text(m.Text))) == 0
	}
	// A list of parts is blank if each part has a text that is blank. jsonbytes.KeyBytes decodes a JSON string.
	it := scan.Elements(m.Text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		text := scan.Field(v, "text")
		if !scan.IsString(text) || len(bytes.TrimSpace(jsonbytes.KeyBytes(text))) > 0 {
			return false
		}
	}
	return true
}

// MarkAsEnvelope adds [EnvelopeMark] to the metadata.
func (m *Message) MarkAsEnvelope() { m.Meta.Merge([]byte(`{"` + EnvelopeMark + `":1}`)) }
