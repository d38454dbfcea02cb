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

	buf      []byte
	from, to int    // buf[from:to] is the part of the next line that has arrived
	free     func() // returns the memory of a large line to its budget; nil: buf is small
	skipping error  // the rest of the line is ignored because of this error
	last     int    // the length of the previous line
}

// rawLine is a line as it was sent, without its line break.
type rawLine struct {
	bytes []byte // valid until the next call of read. If free is not nil, they stay valid after it
	free  func() // can be nil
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
	// part has the new bytes that were not scanned yet, and always begins at r.to. Each round takes one line and its line break
	// from the start of part, and moves r.to behind them. Bytes without a line break wait for the next read.
	for part := r.buf[r.to : r.to+n]; len(part) > 0; part = r.buf[r.to:][:len(part)] {
		end := bytes.IndexByte(part, '\n')
		if end < 0 {
			r.to += len(part)
			break
		}
		r.to += end
		lines = append(lines, r.finishLine())
		r.to++
		r.from = r.to
		part = part[end+1:]
	}
	if errors.Is(err, io.EOF) && (r.to > r.from || r.skipping != nil) {
		lines = append(lines, r.finishLine())
	}
	return lines, err
}

// finishLine returns the line that has arrived, and resets the reader for the next one.
func (r *lineReader) finishLine() rawLine {
	t := rawLine{bytes.TrimSpace(r.buf[r.from:r.to]), r.free, r.skipping}
	r.free, r.skipping, r.last = nil, nil, r.to-r.from
	return t
}

// makeRoom moves the beginning of the next line to the start of the buffer, and makes the buffer as large as needed.
func (r *lineReader) makeRoom() {
	have := r.buf[r.from:r.to]
	if r.skipping != nil {
		have = nil
	}
	// Reuse the buffer if it has room and still belongs to the reader. A large buffer without r.free has been handed over
	// with its line.
	if len(r.buf) > 0 && len(have) < len(r.buf) && (len(r.buf) == smallBytes || r.free != nil) {
		r.from, r.to = 0, copy(r.buf, have)
		return
	}
	if len(have) > maxLineBytes {
		r.skip(&event.TooLarge{What: "bytes of the line", Limit: maxLineBytes})
		have = nil
	}
	size := smallBytes
	if len(have) >= smallBytes {
		// The extra byte is for the line break of a line with the greatest allowed length.
		size = min(2*len(have), maxLineBytes+1)
		// If the last line was longer, allocate its length and a bit more at once. Lines are often alike, and each doubling
		// is a copy. A last line above the size limit of one append's events is not used as such an estimate.
		if len(have) <= r.last && r.last <= event.MaxBatchBytes {
			size = r.last + r.last/16
		}
		r.release()
		free, err := request.TakeRoom(r.ctx, size)
		if r.free = free; err != nil {
			r.skip(err)
			have, size = nil, smallBytes
		}
	}
	r.buf = append(make([]byte, 0, size), have...)[:size]
	r.from, r.to = 0, len(have)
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
