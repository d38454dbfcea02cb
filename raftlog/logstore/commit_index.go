package logstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft"
)

// Raft forgets its commit index when its process ends. This file stores it, so that a restarted node can apply its committed
// entries before there is a leader.
//
// The file with the log's last index ([logMark]) gets a second record for that: the index (8 bytes) and the term (8) of a
// committed entry, and their CRC-32C (4). Like the first record, it is not synced, so it can be too old after a power failure.
// The oldest directories lack it.
const (
	committedAt    = markBytes
	committedBytes = 20
)

// NoteCommitted records that an entry is committed. It can be called while another goroutine writes the log.
func (c *Log) NoteCommitted(l *raft.Log) error {
	var b [committedBytes]byte
	binary.BigEndian.PutUint64(b[:], l.Index)
	binary.BigEndian.PutUint64(b[8:], l.Term)
	binary.BigEndian.PutUint32(b[16:], crc32.Checksum(b[:16], castagnoli))
	_, err := c.mark.file.WriteAt(b[:], committedAt)
	return err
}

// Committed returns the index of the entry that was recorded last. It returns 0 if the record is missing or damaged, or if the
// log does not have that very entry.
func (c *Log) Committed() (uint64, error) {
	var b [committedBytes]byte
	if _, err := c.mark.file.ReadAt(b[:], committedAt); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if crc32.Checksum(b[:16], castagnoli) != binary.BigEndian.Uint32(b[16:]) {
		return 0, nil
	}
	var l raft.Log
	err := c.GetLog(binary.BigEndian.Uint64(b[:]), &l)
	if errors.Is(err, raft.ErrLogNotFound) || err == nil && l.Term != binary.BigEndian.Uint64(b[8:]) {
		return 0, nil
	}
	return l.Index, err
}
