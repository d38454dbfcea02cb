package event

import (
	"fmt"
	"unicode/utf8"
)

// MaxStreamNameBytes is the maximum size of a stream's name.
const MaxStreamNameBytes = 512

// StreamName is the name of a plain stream of the Durable Streams protocol: UTF-8 without control characters. Slashes
// are allowed. Unlike a run id, a name can be used again when its stream is gone. Its streams then have different
// generations.
type StreamName string

// CheckStreamName returns nil if s can be the name of a stream, or an *[IDError].
func CheckStreamName(s string) error {
	switch {
	case s == "":
		return &IDError{"stream name", "is empty"}
	case len(s) > MaxStreamNameBytes:
		return &IDError{"stream name", fmt.Sprintf("has %d bytes; at most %d are allowed", len(s), MaxStreamNameBytes)}
	case !utf8.ValidString(s):
		return &IDError{"stream name", "is not valid UTF-8"}
	}
	return checkControl("stream name", s)
}
