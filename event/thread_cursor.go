package event

import (
	"errors"
	"strconv"
	"strings"
)

// ErrBadThreadCursor says that a cursor of a thread does not have the form <ordinal>.<offset>.
var ErrBadThreadCursor = errors.New("not a cursor of a thread: <ordinal>.<offset>")

// Ordinal is the number of a run in its thread, in order of creation, from 0 and without gaps. A deleted run keeps its
// number.
type Ordinal uint64

// ThreadCursor is a position in a thread. The reader has seen all runs before Ordinal, and the first Offset events of
// that run. The zero value is the beginning of the thread. After a restore from a backup, the high bits of Ordinal have the
// number of the [Era]. So a node can recognise a cursor from before the restore.
type ThreadCursor struct {
	Ordinal Ordinal
	Offset  Offset
}

// String returns the cursor in the form <ordinal>.<offset>, both decimal.
func (c ThreadCursor) String() string {
	return strconv.FormatUint(uint64(c.Ordinal), 10) + "." + strconv.FormatUint(uint64(c.Offset), 10)
}

// ParseThreadCursor reads a cursor that [ThreadCursor.String] wrote, with or without a "c" before it. Nodes send
// the "c", so that no software treats a cursor as a number. Signs, spaces and leading zeros are [ErrBadThreadCursor].
func ParseThreadCursor(text string) (ThreadCursor, error) {
	text = strings.TrimPrefix(text, "c")
	run, offset, ok := strings.Cut(text, ".")
	n, err := strconv.ParseUint(run, 10, 64)
	o, err2 := strconv.ParseUint(offset, 10, 64)
	c := ThreadCursor{Ordinal(n), Offset(o)}
	if !ok || err != nil || err2 != nil || c.String() != text {
		return ThreadCursor{}, ErrBadThreadCursor
	}
	return c, nil
}

// MarshalText writes the cursor as [ThreadCursor.String] does.
func (c ThreadCursor) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText reads what [ThreadCursor.MarshalText] wrote.
func (c *ThreadCursor) UnmarshalText(text []byte) (err error) {
	*c, err = ParseThreadCursor(string(text))
	return err
}
