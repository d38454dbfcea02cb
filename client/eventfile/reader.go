package eventfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/textfile"
)

// This file has the [Reader]. It detects the form of the input (JSON objects, arrays of them, or server-sent events), decodes
// one event after another, and keeps track of line numbers for its errors.

// Entry is an event with its position in the file.
type Entry struct {
	event.Event
	Line int // the line on which the event begins, from 1
}

// LineError is an error with the input line where it occurred.
type LineError struct {
	Line int
	Err  error
}

// Error names the line and the reason.
func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the reason.
func (e *LineError) Unwrap() error { return e.Err }

// Reader reads events one by one. An event is returned as soon as its last byte has arrived.
type Reader struct {
	src   io.Reader
	lines *lineCounter
	json  *json.Decoder
	array bool  // an array is open
	next  int64 // offset of the byte that peek returned
}

// NewReader returns a Reader of r. It reads nothing yet.
func NewReader(r io.Reader) *Reader { return &Reader{src: r} }

// Next returns the next event. At the end the error is io.EOF. If the input contains something that is not an
// event, it is a *[LineError]. Otherwise it is the error of the underlying reader.
func (r *Reader) Next() (Entry, error) {
	if r.json == nil {
		r.open()
	}
	for {
		r.lines.startEvent()
		switch c, ok := r.peek(); {
		case !ok, r.array && c == '}':
			// The input has ended, or a stray } stands where the array should end.
			return Entry{}, r.end()
		case !r.array && c == '[', r.array && c == ']':
			// An array begins or ends. Consume the bracket, and go on with what follows.
			if _, err := r.json.Token(); err != nil {
				return Entry{}, r.fail(err)
			}
			r.array = !r.array
		case r.array, c == '{':
			// Inside an array, c can also be the comma before the event, which the decoder skips.
			return r.event()
		default:
			return Entry{}, r.fail(unexpected(r.unread()))
		}
	}
}

// open skips the white space at the start, detects the form of the input, and creates the JSON decoder.
func (r *Reader) open() {
	text := bufio.NewReaderSize(textfile.NewReader(r.src), 64<<10)
	r.lines = &lineCounter{r: text, line: 1}
	for {
		c, err := text.ReadByte()
		switch {
		case err != nil: // the next read returns the error again
		case c == '\n':
			r.lines.line++
			continue
		case isSpace(c):
			continue
		default:
			_ = text.UnreadByte()
			if c != '{' && c != '[' {
				// The input is no JSON, so read it as server-sent events, of which the decoder gets only the data lines.
				r.lines.r = &streamText{r: bufio.NewReaderSize(&lineEnds{r: text}, 64<<10)}
			}
		}
		r.json = json.NewDecoder(r.lines)
		return
	}
}

// end returns the reason why no event follows.
func (r *Reader) end() error {
	switch {
	case r.lines.err != nil && !errors.Is(r.lines.err, io.EOF):
		return r.lines.err
	case r.lines.overLimit():
		return r.fail(fmt.Errorf("found more than %d bytes without an event", event.MaxEventBytes))
	case r.array:
		return r.fail(errors.New("the array ends without ]"))
	}
	return io.EOF
}

// peek waits for the next byte that is not white space. It returns false if the input ends or fails before.
func (r *Reader) peek() (byte, bool) {
	r.json.More() // fills the buffer. After an error, the result depends on the version of Go
	r.next = r.json.InputOffset()
	rest := r.json.Buffered()
	for c := make([]byte, 1); ; {
		if n, _ := rest.Read(c); n == 0 {
			return 0, false
		}
		if !isSpace(c[0]) {
			return c[0], true
		}
	}
}

// unread returns a copy of the decoder's buffer, without the white space at its start.
func (r *Reader) unread() []byte {
	rest, _ := io.ReadAll(r.json.Buffered()) // reads from memory
	return bytes.TrimLeft(rest, whiteSpace)
}

const whiteSpace = " \t\r\n"

func isSpace(c byte) bool { return strings.IndexByte(whiteSpace, c) >= 0 }

// event reads the next event.
func (r *Reader) event() (Entry, error) {
	var raw json.RawMessage
	if err := r.json.Decode(&raw); err != nil {
		switch {
		case r.lines.err != nil && !errors.Is(r.lines.err, io.EOF):
			return Entry{}, r.lines.err
		case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
			err = errors.New("the event is cut short")
		}
		return Entry{}, r.fail(err)
	}
	line := r.lines.at(r.json.InputOffset() - int64(len(raw)))
	if bytes.IndexByte(raw, '\n') >= 0 {
		var b bytes.Buffer
		_ = json.Compact(&b, raw) // the decoder accepted it; Compact keeps numbers and strings as they are
		raw = b.Bytes()
	}
	e, err := event.ParseEvent(raw)
	if err != nil {
		return Entry{}, &LineError{line, err}
	}
	return Entry{e, line}, nil
}

// fail adds the line number to an error about input that the decoder could not read. The bad input begins where the
// decoder's unread bytes begin.
func (r *Reader) fail(err error) error {
	rest := r.unread()
	if bytes.Count(rest[:min(len(rest), 4)], []byte{0}) > 1 {
		err = textfile.ErrZeroBytes
	}
	// If the unread bytes begin at the byte that peek returned, that can be the comma before the value. It is not the bad input.
	if r.array && r.lines.read-int64(len(rest)) == r.next {
		rest = bytes.TrimLeft(bytes.TrimPrefix(rest, []byte(",")), whiteSpace)
	}
	return &LineError{r.lines.at(r.lines.read - int64(len(rest))), err}
}

// unexpected describes input that is not an event.
func unexpected(rest []byte) error {
	head := rest[:min(len(rest), 24)]
	switch {
	case bytes.HasPrefix(head, []byte(",")):
		return errors.New("found a comma between events outside an array: remove the comma")
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		return errors.New("found a byte-order mark in the middle of the file: remove it")
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return errors.New("the file is compressed with gzip: decompress it first")
	}
	if i := bytes.IndexAny(head, "\r\n"); i >= 0 {
		head = head[:i]
	}
	return fmt.Errorf("%q is not an event: an event is a JSON object", head)
}

// lineCounter converts offsets of its reader to line numbers. It also limits the size of one event. The JSON decoder
// reads ahead, so the counter stores the line breaks in a bit set until the decoder has passed them.
type lineCounter struct {
	r          io.Reader
	err        error // returned by r
	read       int64 // number of bytes
	eventStart int64 // value of read when the current event began, or later
	line       int   // of the last offset passed to at
	counted    int64 // that offset
	// breaks has one bit for each byte, which is set for a line break that was not counted yet. Its first bit stands for the
	// offset counted&^63, which is counted rounded down to a multiple of 64.
	breaks []uint64
}

// Read implements io.Reader.
func (c *lineCounter) Read(p []byte) (int, error) {
	if c.overLimit() {
		return 0, fmt.Errorf("the event is larger than the limit of %d bytes", event.MaxEventBytes)
	}
	n, err := readPastWhiteSpace(c.r, p)
	// first is the bit for p[0]. Grow the bit set to cover all new bytes, and then set the bit of each line break.
	first := c.read - c.counted&^63
	c.breaks = append(c.breaks, make([]uint64, int((first+int64(n))/64)+1-len(c.breaks))...)
	for i := 0; ; i++ {
		next := bytes.IndexByte(p[i:n], '\n')
		if next < 0 {
			break
		}
		i += next
		at := first + int64(i)
		c.breaks[at/64] |= 1 << (at % 64)
	}
	c.read += int64(n)
	if err != nil {
		c.err = err
	}
	return n, err
}

// readPastWhiteSpace reads until p is full or has more than white space. After each read, the JSON decoder scans the white
// space before an event again, so short reads of a long gap would take quadratic time. No event ends with white space, so
// none is delayed.
func readPastWhiteSpace(r io.Reader, p []byte) (int, error) {
	filled := 0
	for {
		n, err := r.Read(p[filled:])
		onlySpace := len(bytes.TrimLeft(p[filled:filled+n], whiteSpace)) == 0
		filled += n
		if err != nil || !onlySpace || filled == len(p) {
			return filled, err
		}
	}
}

// overLimit reports whether more bytes were read for the current event than an event can have. It allows 1 MiB more,
// because the decoder reads ahead.
func (c *lineCounter) overLimit() bool { return c.read-c.eventStart > event.MaxEventBytes+(1<<20) }

// startEvent marks the start of the next event.
func (c *lineCounter) startEvent() { c.eventStart = c.read }

// at returns the line of an offset. Offsets must not decrease from call to call.
func (c *lineCounter) at(offset int64) int {
	offset = min(max(offset, c.counted), c.read)
	// Count and drop the whole words before the offset.
	for words := offset/64 - c.counted/64; words > 0; words-- {
		c.line += bits.OnesCount64(c.breaks[0])
		c.breaks = c.breaks[1:]
	}
	if c.counted = offset; len(c.breaks) > 0 {
		// Count and clear the bits before the offset in its own word.
		before := c.breaks[0] & (1<<(offset%64) - 1)
		c.line += bits.OnesCount64(before)
		c.breaks[0] &^= before
	}
	return c.line
}
