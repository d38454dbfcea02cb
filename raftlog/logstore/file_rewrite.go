package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"
)

// An erasure must remove deleted content from the disk. But in both log stores, raft-wal and bbolt, removed entries stay in the
// files: raft-wal deletes a segment only when it has no entry left, and bbolt only marks pages as free. So a "renewal" replaces
// all files of the log, in these steps:
//
//  1. Call [Log.Renew].
//  2. Store at least one entry.
//  3. Remove the entries up to that one, or more.
//  4. Call the function that Renew has returned.

// Renew begins a renewal of the log's files. When finish has returned nil, no file has an entry that was stored before
// Renew was called. After an error, finish can be called again. Both can run while the log is used.
func (c *Log) Renew() (finish func() error, err error) { return c.closableLog.renew() }

// renew makes the next write seal its segment. A segment is a file of raft-wal, and a sealed one takes no more entries. So later
// entries go into new files, and step 3 empties all present ones. raft-wal then deletes them itself, and finish only checks it.
func (w *walLog) renew() (finish func() error, err error) {
	files, err := os.ReadDir(w.dir)
	if err != nil {
		return nil, err
	}
	w.seal.Store(true)
	return func() error {
		for _, f := range files {
			if filepath.Ext(f.Name()) != ".wal" {
				continue
			}
			if _, err := os.Stat(filepath.Join(w.dir, f.Name())); !errors.Is(err, fs.ErrNotExist) {
				return errors.Join(fmt.Errorf("segment %s of the log is not deleted yet", f.Name()), err)
			}
		}
		return nil
	}, nil
}

// sealingFiler gives raft-wal segments that can end before they are full.
type sealingFiler struct {
	types.SegmentFiler
	seal *atomic.Bool // the next write ends its segment
}

// Create implements types.SegmentFiler.
func (f sealingFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.wrap(f.SegmentFiler.Create(info))
}

// RecoverTail implements types.SegmentFiler.
func (f sealingFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.wrap(f.SegmentFiler.RecoverTail(info))
}

func (f sealingFiler) wrap(w types.SegmentWriter, err error) (types.SegmentWriter, error) {
	if err != nil {
		return nil, err
	}
	return sealingWriter{w, f.seal}, nil
}

type sealingWriter struct {
	types.SegmentWriter
	seal *atomic.Bool
}

// Append implements types.SegmentWriter. It seals the segment after the write if a renewal has asked for that. After each call,
// raft-wal starts a new segment if this one is sealed. For a crash before that, see [finishRotation].
func (w sealingWriter) Append(entries []types.LogEntry) error {
	err := w.SegmentWriter.Append(entries)
	if err == nil && w.seal.CompareAndSwap(true, false) {
		_, err = w.ForceSeal()
	}
	return err
}
