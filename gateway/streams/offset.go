package streams

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// This file has the two kinds of positions in the Durable Streams protocol: offsets, and the cursors of live reads.

// For readers, offsets of streams are opaque, but they can compare them as strings. So offsets have a fixed
// number of decimal digits.
const offsetDigits = 20

func appendOffset(dst []byte, o event.Offset) []byte {
	var buf [20]byte
	digits := strconv.AppendUint(buf[:0], uint64(o), 10)
	dst = append(dst, "00000000000000000000"[:offsetDigits-len(digits)]...)
	return append(dst, digits...)
}

func formatOffset(o event.Offset) string { return string(appendOffset(nil, o)) }

// parseOffset reads an offset that a stream returned. The reference servers of the protocol write offsets as two numbers
// with "_" between them. Only their offset of all zeros, the beginning of a stream, has the same meaning here. Every other
// offset of that form becomes beyondAll, which is after the tail of any stream.
func parseOffset(s string) (event.Offset, bool) {
	if first, second, pair := strings.Cut(s, "_"); pair {
		if !isDigits(first) || !isDigits(second) {
			return 0, false
		}
		if strings.Trim(s, "0_") == "" {
			return 0, true
		}
		return beyondAll, true
	}
	n, ok := request.ParseNumber(s)
	return event.Offset(n), ok
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// cursor creates the cursors of one live response. A cursor is no position in the stream. It is the number of the present
// 20-second interval, and a reader sends it in the URL of its next poll. So readers at the same offset use the same URL, and
// a cache can combine them. A cursor only grows, and is never the one that the reader sent. Otherwise the reader's next
// poll could get the same cached response again.
type cursor struct{ last uint64 }

// The protocol defines these values: the interval, its first moment, and a random addition of up to an hour to
// the reader's own cursor.
const (
	cursorInterval      = 20 * time.Second
	cursorJitterSeconds = 3600 // seconds
)

var cursorEpoch = time.Date(2024, 10, 9, 0, 0, 0, 0, time.UTC)

// newCursor continues after the cursor that the reader sent. It ignores a value that is not a cursor.
func newCursor(sent string, now time.Time) cursor {
	c := cursor{intervalOf(now)}
	// The reader has the cursor of the present interval already, or a later one. Go beyond it by a random number of intervals.
	if n, ok := request.ParseNumber(sent); ok && n >= c.last {
		seconds := 1 + rand.Uint64N(cursorJitterSeconds)
		c.last = n + max(1, seconds/uint64(cursorInterval/time.Second))
	}
	return c
}

func intervalOf(now time.Time) uint64 { return uint64(max(0, now.Sub(cursorEpoch)/cursorInterval)) }

// next returns the current cursor.
func (c *cursor) next(now time.Time) string {
	c.last = max(c.last, intervalOf(now))
	return strconv.FormatUint(c.last, 10)
}
