package stored

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// StreamID is the internal name of a run or a plain stream: the Raft index of the command that created it, and that command's
// position in its entry, 8 bytes each, big endian. It is never reused and sorts in order of creation.
type StreamID [16]byte

// NewStreamID returns the id of what the command at that position of an entry creates.
func NewStreamID(index uint64, position int) (s StreamID) {
	binary.BigEndian.PutUint64(s[:8], index)
	binary.BigEndian.PutUint64(s[8:], uint64(position))
	return s
}

// Index returns the index of the entry that has created the stream.
func (s StreamID) Index() uint64 { return binary.BigEndian.Uint64(s[:8]) }

// String returns the id in hex.
func (s StreamID) String() string { return hex.EncodeToString(s[:]) }

// ParseStreamID reads what [StreamID.String] returned.
func ParseStreamID(text string) (s StreamID, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(s) {
		return s, fmt.Errorf("not a stream id: %q", text)
	}
	copy(s[:], b)
	return s, nil
}
