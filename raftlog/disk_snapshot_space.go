package raftlog

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/diskspace"
)

// A received snapshot needs space twice: for its file, and for the state that is restored from it beside the old one. That state
// is in files that are mapped into memory, so a full disk would crash the process. So a node takes a snapshot only if both fit,
// and a restore stops before the disk is full.

// NoSpaceError says that a snapshot does not fit on this node's disk.
type NoSpaceError struct {
	Free, Needed uint64 // in bytes
}

// Error implements error.
func (e *NoSpaceError) Error() string {
	free, needed := e.Free>>20, (e.Needed+1<<20-1)>>20
	return fmt.Sprintf("a snapshot of the state needs %d MiB of free disk space, which is %d MiB more than now", needed, needed-min(free, needed))
}

// restoredBytes returns the space that a state takes whose keys and values have that size. Badger adds headers and indexes.
func restoredBytes(content uint64) uint64 { return content + content/8 }

// snapshotSpace decides whether a snapshot fits on this node's disk.
type snapshotSpace struct {
	disk    func() diskspace.Reading // nil: there is always enough space
	closing <-chan struct{}
	logger  *slog.Logger

	// announced is the size of the keys and values in the snapshot that this node waits for. 0: it waits for none.
	announced atomic.Uint64
	reported  atomic.Bool // the log has said that the snapshot does not fit
}

// announce records that a snapshot with keys and values of that size is about to come. It returns an error if that does not fit.
func (s *snapshotSpace) announce(content uint64) error {
	s.announced.Store(content)
	err := s.shortage()
	if wasReported := s.reported.Swap(err != nil); err != nil && !wasReported {
		s.logger.Error("this node cannot catch up: delete other files, or make the disk larger", "why", err)
	}
	return err
}

// shortage returns a [*NoSpaceError] if the announced snapshot does not fit. Its file is at most as large as its content.
func (s *snapshotSpace) shortage() error {
	content := s.announced.Load()
	if content == 0 || s.disk == nil {
		return nil
	}
	r := s.disk()
	if needed := r.Needed(content + restoredBytes(content)); r.Free < needed {
		return &NoSpaceError{Free: r.Free, Needed: needed}
	}
	return nil
}

// intercept rejects a snapshot that does not fit. It reports whether it has responded.
func (s *snapshotSpace) intercept(rpc raft.RPC) bool {
	request, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok {
		if _, hasEntries := rpc.Command.(*raft.AppendEntriesRequest); hasEntries {
			s.announced.Store(0) // another leader may still have the entries that this node lacks
		}
		return false
	}
	// The content is at least as large as the file.
	err := s.announce(max(s.announced.Load(), uint64(request.Size)))
	if err == nil {
		s.announced.Store(0) // the snapshot now uses the space that was needed for it
		return false
	}
	_, readErr := io.Copy(io.Discard, rpc.Reader) // the sender reads the response only after it has sent all
	rpc.Respond(&raft.InstallSnapshotResponse{}, errors.Join(err, readErr))
	return true
}

// watch returns a reader for a restore from a file of that size. It fails before the disk is full, and when the node closes.
func (s *snapshotSpace) watch(file io.ReadCloser, size uint64) *restoreReader {
	r := &restoreReader{ReadCloser: file, space: s, size: size}
	if s.disk != nil {
		// Another attempt needs more space than this one has had.
		before := s.disk()
		r.needed = max(before.Needed(restoredBytes(size)), before.Free+before.Margin())
	}
	return r
}

// restoreReader is the result of [snapshotSpace.watch].
type restoreReader struct {
	io.ReadCloser
	space   *snapshotSpace
	size    uint64 // of the file
	needed  uint64
	stopped error // why this reader has ended the restore, or nil
}

// Read implements io.Reader.
func (r *restoreReader) Read(p []byte) (int, error) {
	select {
	case <-r.space.closing:
		r.stopped = ErrClosed
	default:
		if r.space.disk != nil && r.space.disk().NearlyFull(r.size) {
			r.stopped = &NoSpaceError{Free: r.space.disk().Free, Needed: r.needed}
		}
	}
	if r.stopped != nil {
		return 0, r.stopped
	}
	return r.ReadCloser.Read(p)
}
