package replay

import (
	"bytes"
	"errors"
	"io"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// eventStream splits a body into events while it arrives. The body is a JSON array or a sequence of values
// (NDJSON). Only the event that is being read is in memory, so at most one of the largest size.
type eventStream struct {
	r     io.Reader
	buf   []byte
	free  func() // returns the buffer's bytes to request.LargeBodies; nil for a small buffer
	start int    // of the value that is being read
	at    int    // how much of buf was scanned
	index int    // of the next event

	scanState
}

// readPiece returns the next events of the body. It waits for the first one, and adds those that are in the buffer already, until
// they fill one append.
func (s *eventStream) readPiece() piece {
	var p piece
	for size := 0; len(p.events) < event.MaxBatchEvents && size < batchBytes; {
		// scan returns the next complete event in the buffer, or nil if more bytes must be read first.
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
		checked := []event.Event{e}
		if p.err = request.CheckNewEvents(checked, s.index); p.err != nil {
			return p
		}
		size += len(e.Raw)
		p.events = append(p.events, checked...)
		s.index++
	}
	return p
}

func (s *eventStream) invalid(reason string) error {
	return &event.InvalidEvent{Index: s.index, Reason: reason}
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
	case s.open > 0: // the number of open brackets
		return s.invalid("the event is cut short")
	case s.array && !s.arrayClosed:
		return s.invalid("the array ends without ]")
	}
	return io.EOF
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
