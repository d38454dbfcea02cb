package logstore

import (
	"math/bits"

	"github.com/hashicorp/raft-wal/types"

	"github.com/runlog/runlog/internal/durable"
)

// This file makes the syncs of raft-wal cheaper. The WAL preallocates a segment. But the first sync after a write to a new block
// must also record in the file system's journal that the block is in use, which doubles its cost. So zeros are written ahead, as
// in etcd's WAL (wal/file_pipeline.go). Readers see no difference, because the bytes after the end are zero in both cases.
//
// For example, the first write of 4 KiB also fills the megabyte after it with zeros. The next 255 such writes go to blocks that are
// in use already, and need only a sync of the data (fdatasync). The write after them reaches the end of the zeros, and adds more.
//
// The zeros have a second job. After a crash, a file can have the remains of an unfinished write behind the end of the log. These
// must not directly follow a new write.

// zeroAhead is how far a file is filled with zeros after the end of the log.
const zeroAhead = 1 << 20

// minZeroStep is the smallest number of zeros in one write.
const minZeroStep = 16 << 10

// largeWrite is the size from which it costs more to write zeros first than to use new blocks.
const largeWrite = 256 << 10

// osFile has the methods of *os.File that segments need.
type osFile interface {
	types.WritableFile
	Fd() uintptr
}

// segmentFile is a segment that is being written. The WAL writes from one goroutine.
type segmentFile struct {
	osFile
	size    int64 // the preallocated size. It never grows here
	zeroed  int64 // everything before this offset was written once
	created bool  // by this process, so it has no remains of a crash
	// firstSync is the sync that a new file needs once, for its metadata and its directory. nil: it was done.
	firstSync func() error
}

// newSegmentFile wraps f. firstSync is nil, unless this process has created the file.
func newSegmentFile(f osFile, size int64, firstSync func() error) *segmentFile {
	return &segmentFile{osFile: f, size: size, created: firstSync != nil, firstSync: firstSync}
}

var zeros [zeroAhead]byte

// WriteAt implements io.WriterAt.
func (f *segmentFile) WriteAt(b []byte, off int64) (int, error) {
	if f.needsZerosAfter(off, len(b)) {
		if err := f.zeroAfter(off, len(b)); err != nil {
			return 0, err
		}
	}
	return f.osFile.WriteAt(b, off)
}

// needsZerosAfter reports whether more zeros must follow a write.
func (f *segmentFile) needsZerosAfter(off int64, length int) bool {
	if length >= largeWrite && f.created { // the zeros would save nothing, and there are no remains to cover
		return false
	}
	// The zeros reach at most zeroAhead beyond the previous write. So this write goes back to an earlier part of the file.
	if off < f.zeroed-zeroAhead {
		return false
	}
	return off+int64(length) >= f.zeroed // after a write that ends exactly there, remains could follow
}

// zeroAfter fills the file with zeros after a write, in steps. Linux keeps a large write in large pieces of memory (folios), and
// each later write and sync goes through all blocks of its piece. So the steps should not be much larger than the later writes.
func (f *segmentFile) zeroAfter(off int64, length int) error {
	from := off + int64(length)
	to := min(from+zeroAhead, f.size)
	if from >= to {
		return nil
	}
	nextPowerOfTwo := int64(1) << bits.Len(uint(length))
	step := max(minZeroStep, nextPowerOfTwo)
	for from < to {
		// Each piece ends at a multiple of step.
		n, err := f.osFile.WriteAt(zeros[:min(step-from%step, to-from)], from)
		if err != nil {
			return err
		}
		from += int64(n)
	}
	f.zeroed = to
	return nil
}

// Sync makes all writes durable.
func (f *segmentFile) Sync() error {
	if f.firstSync == nil {
		return durable.SyncData(f.osFile)
	}
	if err := f.firstSync(); err != nil {
		return err
	}
	f.firstSync = nil
	return nil
}
