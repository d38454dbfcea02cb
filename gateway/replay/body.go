package replay

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// In a replay, a host sends a run's events from the start, although the log already has some of them. This file reads the body
// of such a request while it arrives, and splits it into events.

// piece is the part of a body that arrived together.
type piece struct {
	events []event.Event
	err    error // what has stopped the reading after these events. io.EOF: the body is complete
	end    bool  // err is io.EOF
}

// body reads a request body that can stay open for long. A goroutine reads the next piece while the last one
// is being appended. Everything that arrives meanwhile becomes one batch.
type body struct {
	pieces chan piece
	stop   chan struct{}
	once   sync.Once
	done   sync.WaitGroup
	ended  bool // the body was read to its regular end
	rc     *http.ResponseController
	header http.Header
}

// openBody begins to read the request's body. The caller closes it.
func openBody(c *gin.Context) (*body, error) {
	b := &body{
		pieces: make(chan piece), stop: make(chan struct{}),
		rc: http.NewResponseController(flow.Unwrap(c.Writer)), header: c.Writer.Header(),
	}
	// The response shows progress while the body is still being read.
	if err := flow.IgnoreUnsupported(b.rc.EnableFullDuplex()); err != nil {
		return nil, err
	}
	s := &eventStream{r: c.Request.Body}
	if c.Request.Body == nil {
		s.r = http.NoBody
	}
	b.done.Go(func() {
		defer s.release()
		for {
			p := s.piece()
			select {
			case b.pieces <- p:
			case <-b.stop:
				return
			}
			if p.err != nil {
				return
			}
		}
	})
	return b, nil
}

// abort stops reading before the body has ended. The connection cannot be used again.
func (b *body) abort() {
	b.once.Do(func() {
		close(b.stop)
		b.header.Set("Connection", "close")                          // no effect if the response has begun
		_ = flow.IgnoreUnsupported(b.rc.SetReadDeadline(time.Now())) // wakes a Read that waits
	})
}

// close waits for the reading goroutine.
func (b *body) close() {
	if !b.ended {
		b.abort()
	}
	b.done.Wait()
}

// byteOrderMark can be at the start of a body, because some editors write it.
const byteOrderMark = "\ufeff"

// eventStream splits a body into events while it arrives. The body is a JSON array or a sequence of values
// (NDJSON). Only the event that is being read is in memory, so at most one of the largest size.
type eventStream struct {
	r     io.Reader
	buf   []byte
	free  func() // returns the buffer's bytes to request.LargeBodies; nil for a small buffer
	start int    // of the value that is being read
	at    int    // how much of buf was scanned
	index int    // of the next event

	// The state inside an event.
	open    int  // the number of open brackets and braces. 0: between two events
	quoted  bool // inside a string
	escaped bool // directly after a backslash in a string

	// The state between events:
	//   - begun: the first event or the "[" of the array has come.
	//   - array: the body is an array.
	//   - needsComma: an element of the array has ended, and no comma has followed yet.
	//   - arrayClosed: the array's "]" has come.
	begun, array, needsComma, arrayClosed bool
	mark                                  int // how many bytes of a byte-order mark were skipped
}

// piece consumes the next events of the body. It waits for the first one, and adds those that are in the buffer already, until
// they fill one append (event.MaxBatchEvents or batchBytes).
func (s *eventStream) piece() piece {
	var p piece
	for size := 0; len(p.events) < event.MaxBatchEvents && size < batchBytes; {
		raw, err := s.scan()
		if err == nil && raw == nil {
			if len(p.events) > 0 {
				return p
			}
			err = s.read()
		}
		if err != nil {
			p.err, p.end = err, errors.Is(err, io.EOF)
			return p
		}
		if raw == nil {
			continue
		}
		e, err := event.ParseEvent(bytes.Clone(raw))
		if err != nil {
			p.err = s.invalid(err.Error())
			return p
		}
		// Reject an interrupt whose expiresAt is misspelled or is no valid time.
		if p.err = request.CheckExpiries([]event.Event{e}, s.index); p.err != nil {
			return p
		}
		size += len(e.Raw)
		p.events = append(p.events, e)
		s.index++
	}
	return p
}

func (s *eventStream) invalid(reason string) error {
	return &event.InvalidEvent{Index: s.index, Reason: reason}
}

// grow makes room for a longer event. A large buffer counts in request.LargeBodies, the memory budget of all large bodies.
func (s *eventStream) grow() error {
	size := max(request.SmallBodyBytes, 2*cap(s.buf))
	if size > request.SmallBodyBytes {
		s.release()
		free, ok := request.LargeBodies.Take(size)
		if !ok {
			return response.ErrOverloaded
		}
		s.free = free
	}
	s.buf = append(make([]byte, 0, size), s.buf...)
	return nil
}

// release returns the buffer's bytes to the budget.
func (s *eventStream) release() {
	if s.free != nil {
		s.free()
		s.free = nil
	}
}

// read adds to the buffer. At the regular end of the body the error is io.EOF.
func (s *eventStream) read() error {
	if s.at-s.start > event.MaxEventBytes {
		return &event.TooLarge{What: "bytes of one event", Limit: event.MaxEventBytes}
	}
	s.buf = append(s.buf[:0], s.buf[s.start:]...)
	s.at, s.start = s.at-s.start, 0
	if len(s.buf) == cap(s.buf) {
		if err := s.grow(); err != nil {
			return err
		}
	}
	n, err := s.r.Read(s.buf[len(s.buf):cap(s.buf)])
	s.buf = s.buf[:len(s.buf)+n]
	switch {
	case n > 0 || err == nil:
		return nil // the next call returns the error again
	case !errors.Is(err, io.EOF):
		return request.BodyError(err)
	case s.open > 0:
		return s.invalid("the event is cut short")
	case s.array && !s.arrayClosed:
		return s.invalid("the array ends without ]")
	}
	return io.EOF
}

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
			if s.inside(c) {
				raw := s.buf[s.start : s.at+1]
				s.at++
				s.start, s.needsComma = s.at, s.array
				return raw, nil
			}
			continue
		}
		if err := s.between(c); err != nil {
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

// inside handles one byte of an object and reports whether it is the last.
func (s *eventStream) inside(c byte) bool {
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

// between handles one byte outside of all objects.
func (s *eventStream) between(c byte) error {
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
