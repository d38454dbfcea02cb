package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"github.com/runlog/runlog/internal/durable"
)

// segmentFS is raft-wal's file system, but it writes each segment through a [segmentFile], whose syncs are cheaper.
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
