package threads

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// A cursor is a position in the events of a thread, such as "c2.17". The first number is the ordinal of a run, which is its
// position in the thread. The second number is an offset in that run.

// cursorMark is the first character of a thread's cursor. Without it, software could read a cursor as a number
// and change 0.10 to 0.1.
const cursorMark = "c"

// appendCursor appends a cursor with its mark.
func appendCursor(dst []byte, c event.ThreadCursor) []byte {
	dst = strconv.AppendUint(append(dst, cursorMark...), uint64(c.Ordinal), 10)
	return response.AppendOffset(append(dst, '.'), c.Offset)
}

// cursorForm writes the thread cursors of one response.
type cursorForm struct {
	laps event.Ordinal // is added to each ordinal: see [lap]
}

// A thread that was deleted and forgotten begins again with the ordinal 0, but Go clients drop events whose cursors do not
// rise. So for a reader that stays connected, each such restart adds a large constant, one lap, to the ordinals.
//
// The bits of an ordinal in a cursor are therefore used in this way. Bits 0 to 31 are the run's position, from which
// has_deleted_runs of the Python package learns how many runs the thread has had. Bits 32 to 39 count the laps. The number
// of the era, which changes with each restore, is in higher bits.
const (
	lap     event.Ordinal = 1 << 32
	lapBits               = 0xff * lap
)

// append appends a cursor.
func (f cursorForm) append(dst []byte, c event.ThreadCursor) []byte {
	c.Ordinal += f.laps
	return appendCursor(dst, c)
}

// parse reads a cursor with or without the mark, because programs have stored both forms. It moves the laps from the ordinal
// into f, so that append adds them again to the cursors of the response.
func (f *cursorForm) parse(text string) (event.ThreadCursor, error) {
	c, err := event.ParseThreadCursor(text)
	f.laps, c.Ordinal = c.Ordinal&lapBits, c.Ordinal&^lapBits
	return c, err
}
