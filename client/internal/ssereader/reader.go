package ssereader

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"

	"github.com/runlog/runlog/event"
)

// maxLineBytes limits a line of a stream: an event of at most [event.MaxEventBytes], and the text around it.
const maxLineBytes = event.MaxEventBytes + 4096

// ErrFormat means that a stream does not have the form that runlog writes.
var ErrFormat = errors.New("the stream is not a runlog event stream")

// Reader reads the events of one response.
type Reader struct {
	s         *bufio.Scanner
	commented bool // a comment was read
}

// New returns a Reader of r.
func New(r io.Reader) *Reader {
	s := bufio.NewScanner(r)
	s.Buffer(make([]byte, 0, 16<<10), maxLineBytes)
	return &Reader{s: s}
}

// NextRecord returns the next event of a stream whose ids are offsets.
func (r *Reader) NextRecord() (rec event.Record, err error) {
	id, raw, err := r.Next()
	if err != nil {
		return rec, err
	}
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return rec, ErrFormat
	}
	return event.Record{Offset: event.Offset(n), Raw: raw}, nil
}

// Commented reports whether a comment line was read. A node sends comments while it waits, so a response without events
// but with a comment does not prove that there are no events.
func (r *Reader) Commented() bool { return r.commented }

// Next returns the id and data of the next event. At the end of the stream the error is io.EOF. An event that
// the end of the stream cuts off is dropped, because the next connection sends it again.
func (r *Reader) Next() (id string, raw []byte, err error) {
	for r.s.Scan() {
		line := r.s.Bytes()
		if len(line) == 0 {
			switch {
			case raw == nil:
				continue // the blank line after retry: or a comment
			case id == "":
				return "", nil, ErrFormat
			}
			return id, raw, nil
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "":
			// A line that begins with a colon is a comment.
			r.commented = true
		case "id":
			id = string(value)
		case "data":
			if raw != nil {
				raw = append(raw, '\n')
			}
			raw = append(raw, value...)
		}
	}
	if err := r.s.Err(); err != nil {
		return "", nil, err
	}
	return "", nil, io.EOF
}
