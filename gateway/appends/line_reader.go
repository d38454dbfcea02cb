package appends

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// lineReader divides a body into lines while it arrives. Short lines share a small buffer that is reused. A long line gets
// its own buffer, which counts against the node's memory budget and is handed over together with the line.
type lineReader struct {
	ctx  context.Context
	body io.Reader

	buf        []byte
	from, to   int    // buf[from:to] is the part of the next line that has arrived
	free       func() // returns the memory of a large line to its budget; nil: buf is small
	skipping   error  // the rest of the line is ignored because of this error
	lastLength int    // of the previous line
}

// rawLine is a line as it was sent, without its line break.
type rawLine struct {
	bytes []byte // of a short line: valid until the next call of read
	free  func() // of a long line: returns its memory to the budget. nil for a short line
	err   error  // the line could not be read
}

const (
	smallBytes = 32 << 10 // the size of a buffer without a reservation
	// maxLineBytes is the length limit of a line: that of a single append's body, and its other fields.
	maxLineBytes = request.MaxEventsBytes + 4<<10
)

// read waits for the next part of the body, and appends the lines that end in it. At the end of the body the error is
// io.EOF, and the last line needs no line break.
func (r *lineReader) read(lines []rawLine) ([]rawLine, error) {
	r.makeRoom()
	n, err := r.body.Read(r.buf[r.to:])
	filled := r.to + n
	for {
		untilBreak := bytes.IndexByte(r.buf[r.to:filled], '\n')
		if untilBreak < 0 {
			break
		}
		r.to += untilBreak
		lines = append(lines, r.finishLine())
		r.to++ // the line break
		r.from = r.to
	}
	r.to = filled // the rest is the beginning of the next line
	if errors.Is(err, io.EOF) && (r.to > r.from || r.skipping != nil) {
		lines = append(lines, r.finishLine())
	}
	return lines, err
}

// finishLine returns the line that has arrived, and resets the reader for the next one.
func (r *lineReader) finishLine() rawLine {
	t := rawLine{bytes.TrimSpace(r.buf[r.from:r.to]), r.free, r.skipping}
	r.free, r.skipping, r.lastLength = nil, nil, r.to-r.from
	return t
}

// makeRoom moves the beginning of the next line to the start of the buffer, and makes the buffer as large as needed.
func (r *lineReader) makeRoom() {
	have := r.buf[r.from:r.to]
	if r.skipping != nil {
		have = nil
	}
	// A large buffer without r.free has been handed over with its line.
	ownsBuffer := len(r.buf) == smallBytes || r.free != nil
	if ownsBuffer && len(have) < len(r.buf) {
		r.from, r.to = 0, copy(r.buf, have)
		return
	}
	if len(have) > maxLineBytes {
		r.skip(&event.TooLarge{What: "bytes of the line", Limit: maxLineBytes})
		have = nil
	}
	size := smallBytes
	if len(have) >= smallBytes {
		size = r.largeBufferSize(len(have))
		r.release()
		free, err := request.TakeRoom(r.ctx, size)
		r.free = free
		if err != nil {
			r.skip(err)
			have, size = nil, smallBytes
		}
	}
	r.buf = append(make([]byte, 0, size), have...)[:size]
	r.from, r.to = 0, len(have)
}

// largeBufferSize returns the size of the next buffer for a long line, of which have bytes have arrived.
func (r *lineReader) largeBufferSize(have int) int {
	// Lines are often alike, and each doubling is a copy. So expect a bit more than the previous line, unless that was larger than
	// the events of one append may be.
	if have <= r.lastLength && r.lastLength <= event.MaxBatchBytes {
		return r.lastLength + r.lastLength/16
	}
	return min(2*have, maxLineBytes+1) // the longest line and its line break
}

// skip ignores the rest of the current line.
func (r *lineReader) skip(why error) {
	r.release()
	r.skipping = why
}

// release returns the memory of a large line to its budget.
func (r *lineReader) release() {
	if r.free != nil {
		r.free()
		r.free = nil
	}
}
