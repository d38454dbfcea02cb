package logstore

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"github.com/runlog/runlog/internal/durable"
)

// This file makes the syncs of raft-wal cheaper, by filling its segments with zeros ahead of the writes; see [segmentFS].

// zeroAhead is how far a file is filled with zeros after the end of the log.
const zeroAhead = 1 << 20

// minZeroStep is the smallest number of zeros in one write.
const minZeroStep = 16 << 10

// largeWrite is the size from which it costs more to write zeros first than to use new blocks.
const largeWrite = 256 << 10

// segmentFS is raft-wal's file system with another way to write segments. The WAL preallocates a segment. But the
// first sync after a write to a new block must also record in the file system's journal that the block is in use.
// This doubles the cost of a sync. So zeros are written a megabyte ahead, and later writes go to blocks that are
// already in use and need only a sync of the data (fdatasync). etcd's WAL does the same (wal/file_pipeline.go).
//
// Readers see no difference, because the bytes after the end are zero in both cases.
type segmentFS struct{ *walfs.FS }

// Create implements types.VFS.
func (s segmentFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := s.FS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return newSegmentFile(f.(*walfs.File), int64(size), f.Sync), nil
}

// OpenWriter implements types.VFS. The previous process may have ended between a write and its sync, or before the
// file's name in its directory was durable. The node relies on the content that it finds here, so all of it is synced
// now.
func (s segmentFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	st, err := f.Stat()
	if err == nil {
		err = errors.Join(f.Sync(), durable.SyncDir(dir))
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("segment %s: %w", name, err)
	}
	return newSegmentFile(f, st.Size(), nil), nil
}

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
	created bool  // by this process, so there is nothing after the last write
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
	// The zeros have a second job. After a crash, a file can have the remains of an unfinished write behind the end of the log,
	// and these must not directly follow a new write. A file that this process has created has no remains. So only there can a
	// large write go without zeros.
	if f.created && len(b) >= largeWrite {
		return f.osFile.WriteAt(b, off)
	}
	end := off + int64(len(b))
	// Write the next zeros when this write reaches the end of the zeroed part. Because of the remains, that includes a write that
	// ends exactly there. The second condition holds for each write that continues the previous one, because the zeros reach at
	// most zeroAhead beyond that. It excludes only a write that goes back to an earlier part of the file.
	if end >= f.zeroed && off >= f.zeroed-zeroAhead {
		if n := min(zeroAhead, f.size-end); n > 0 {
			// The step is the next power of two above the size of this write, and at least minZeroStep.
			if err := f.zero(end, end+n, max(minZeroStep, int64(1)<<bits.Len(uint(len(b))))); err != nil {
				return 0, err
			}
			f.zeroed = end + n
		}
	}
	return f.osFile.WriteAt(b, off)
}

// zero fills a part of the file with zeros, step bytes at a time. Linux keeps a large write in large pieces of memory
// (folios), and each later write and sync goes through all blocks of its piece. So the steps should not be much larger
// than the later writes.
func (f *segmentFile) zero(from, to, step int64) error {
	for from < to {
		// Each piece ends at a multiple of step.
		n, err := f.osFile.WriteAt(zeros[:min(step-from%step, to-from)], from)
		if err != nil {
			return err
		}
		from += int64(n)
	}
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
