package logstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
)

// logMark is the last index that was written to the log, in its own file. A log that ends before the mark has lost entries,
// which the log stores themselves do not notice.
//
// The mark is written after the log and not synced. So it survives the end of the process. After a power failure it can be too
// low, but never too high.
type logMark struct {
	file  *os.File
	index uint64
}

const markBytes = 16 // index, then CRC-32C of it, then zeros

func openLogMark(path string) (*logMark, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, err
	}
	m := &logMark{file: f}
	var b [markBytes]byte
	if _, err := f.ReadAt(b[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, f.Close())
	}
	// A damaged mark says nothing. Then only the log itself counts.
	if crc32.Checksum(b[:8], castagnoli) == binary.BigEndian.Uint32(b[8:]) {
		m.index = binary.BigEndian.Uint64(b[:8])
	}
	return m, nil
}

func (m *logMark) set(index uint64) error {
	m.index = index
	var b [markBytes]byte
	binary.BigEndian.PutUint64(b[:8], index)
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[:8], castagnoli))
	_, err := m.file.WriteAt(b[:], 0)
	return err
}

// lower lowers the mark to at most index, before the end of the log is deleted. It syncs, because the mark must never be too
// high.
func (m *logMark) lower(index uint64) error {
	if m.index <= index {
		return nil
	}
	if err := m.set(index); err != nil {
		return err
	}
	return m.file.Sync()
}

func (m *logMark) close() error { return m.file.Close() }
