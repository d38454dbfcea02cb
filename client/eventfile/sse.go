package eventfile

import (
	"bufio"
	"bytes"
	"io"
)

// This file extracts the JSON from a saved body of server-sent events, so that a JSON decoder can read it.

// lineEnds converts the line ends of an event stream (CR, LF or CRLF) to LF.
type lineEnds struct {
	r  io.Reader
	cr bool // the last byte was a CR
}

// Read blocks until there is at least one byte to return.
func (l *lineEnds) Read(p []byte) (int, error) {
	for {
		n, err := l.r.Read(p)
		out := p[:0]
		for _, c := range p[:n] {
			if c == '\n' && l.cr {
				l.cr = false
				continue
			}
			if l.cr = c == '\r'; l.cr {
				c = '\n'
			}
			out = append(out, c)
		}
		if len(out) > 0 || err != nil || len(p) == 0 {
			return len(out), err
		}
	}
}

// streamText reads a text/event-stream (WHATWG HTML, "Server-sent events") and returns the JSON in its data
// lines. Each input line becomes one output line, so that line numbers stay correct. A line that does not
// belong to such a stream is returned unchanged.
type streamText struct {
	r       *bufio.Reader
	line    []byte // the rest of the current line
	midLine bool   // the end of the current line has not been read; its field name is already processed
	drop    bool   // skip the rest of the current line
}

// Read returns the next bytes, at most one line at a time.
func (s *streamText) Read(p []byte) (int, error) {
	for len(s.line) == 0 {
		line, err := s.r.ReadSlice('\n') // returns a long line in parts
		if len(line) == 0 {
			return 0, err
		}
		endsLine := line[len(line)-1] == '\n'
		if !s.midLine {
			line, s.drop = data(line)
		}
		// The next part continues this line unless it has ended. A dropped line leaves only its line break.
		if s.midLine = !endsLine; s.drop {
			line = nil
			if endsLine {
				line = []byte("\n")
			}
		}
		s.line = line
	}
	n := copy(p, s.line)
	s.line = s.line[n:]
	return n, nil
}

// data returns the value of a data line. drop means that the line has no data.
func data(line []byte) (value []byte, drop bool) {
	name, value, _ := bytes.Cut(line, []byte(":"))
	switch string(bytes.TrimRight(name, "\r\n")) {
	case "data":
		// Some servers end their streams with [DONE].
		return value, len(value) == 0 || string(bytes.TrimSpace(value)) == "[DONE]"
	case "", "event", "id", "retry":
		// A comment, an empty line, or another field of an event stream.
		return nil, true
	}
	return line, false
}
