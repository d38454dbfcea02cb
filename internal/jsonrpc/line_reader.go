package jsonrpc

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
)

// This file reads the lines of the other side, and separates the messages in them from other text.

// errDamaged ends a connection whose other side has sent a message that cannot be read. To continue without the
// message could change the meaning of a reply, or leave a call waiting for ever.
var errDamaged = fmt.Errorf("%w after a message that is not valid JSON", ErrClosed)

// readLine returns the next line. It fails when the line is longer than MaxMessageBytes.
func readLine(r *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		if len(line)+len(part) > MaxMessageBytes {
			return nil, fmt.Errorf("a message has more than %d bytes", MaxMessageBytes)
		}
		line = append(line, part...)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && len(line) > 0:
			return append(line, '\n'), nil // the next read reports the end
		case errors.Is(err, io.EOF):
			return nil, ErrClosed
		case err != nil:
			return nil, fmt.Errorf("%w: %w", ErrClosed, err)
		default:
			return line, nil
		}
	}
}

// split returns the messages in a line, and the rest of the line. A line usually is one message. But the plugins
// and tools of an agent share its output, and what they print without a line break stands next to a message.
func split(line []byte) (messages []Message, rest []byte, err error) {
	line = bytes.ToValidUTF8(line, []byte("\uFFFD"))
	var whole incoming
	if json.Unmarshal(line, &whole) == nil && whole.isMessage() {
		return []Message{whole.message()}, nil, nil
	}
	// The line is not exactly one message. Try to decode a JSON value at each "{". A failed attempt can read to the end of the line,
	// so the work could grow with the square of its length. The budget limits the bytes that failed attempts may read.
	todo := line
	for budget := 16 * len(line); budget > 0; {
		at := bytes.IndexByte(todo, '{')
		if at < 0 {
			break
		}
		var value json.RawMessage
		var m incoming
		// n is how many bytes this attempt consumes: the whole value, or only the "{" if no value begins here.
		n := 1
		if err := json.NewDecoder(bytes.NewReader(todo[at:])).Decode(&value); err == nil {
			n = len(value)
		} else if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			budget -= int(syntax.Offset)
		} else {
			budget -= len(todo)
		}
		// Among other text, an object counts as a message only if it has the field "jsonrpc".
		if json.Unmarshal(value, &m) == nil && m.Version != "" && m.isMessage() {
			messages, rest = append(messages, m.message()), append(rest, todo[:at]...)
		} else {
			rest = append(rest, todo[:at+n]...)
		}
		todo = todo[at+n:]
	}
	rest = append(rest, todo...)
	if isDamaged(rest) {
		err = errDamaged
	}
	return messages, rest, err
}

// isDamaged reports whether the first object in a text begins like a message, and is not valid JSON.
func isDamaged(text []byte) bool {
	text = text[max(0, bytes.IndexByte(text, '{')):]
	return messageStart.Match(text) && json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)) != nil
}

// messageStart matches the usual beginnings of a message: {"jsonrpc", {"method":"session/, or a numeric id that is followed by
// one of a message's fields, as in {"id":7,"result".
var messageStart = regexp.MustCompile(`^\{\s*("jsonrpc"|"method":\s*"session/|"id":\s*\d+,\s*"(jsonrpc|method|result)")`)

// incoming is a JSON object that may be a message.
type incoming struct {
	Version string          `json:"jsonrpc"`
	ID      json.RawMessage `json:"id"`
	Method  string          `json:"method"`
	Params  json.RawMessage `json:"params"`
	Result  json.RawMessage `json:"result"`
	Error   json.RawMessage `json:"error"`
}

// isMessage tells a message from a line of a log in JSON. Such a line can have an id, too. So without a method, an object also
// needs a version, a result or an error.
func (in *incoming) isMessage() bool {
	return in.Method != "" || in.ID != nil && (in.Version != "" || in.Result != nil || in.Error != nil)
}

// message returns the message. An error of an unknown form is still an error.
func (in *incoming) message() Message {
	m := Message{ID: in.ID, Method: in.Method, Params: in.Params, Result: in.Result}
	if len(in.Error) > 0 && json.Unmarshal(in.Error, &m.Error) != nil {
		// The error does not fit the type Error, for example because it is a string. Keep the fields that could be decoded.
		parsed := *cmp.Or(m.Error, &Error{})
		m.Error = &Error{Code: CodeInternal, Message: cmp.Or(parsed.Message, string(in.Error)), Data: parsed.Data}
	}
	return m
}
