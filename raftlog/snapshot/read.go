package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/raftlog/damage"
)

// This file opens snapshots for reading. There are two kinds. A received snapshot has another node's state in a file. A marker
// has no such content, and stands for the state on this disk, so opening it exports that state. When a received snapshot has
// been restored, this file turns it into a marker.

// Open implements raft.SnapshotStore. The returned snapshot is checked and complete. It has exactly the size in the
// meta file, because Raft tells the follower this size first.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := Lazy{s}.Open(id)
	if marker, ok := content.(*Unexported); ok {
		return marker.Export()
	}
	return meta, content, err
}

// Lazy is a store that leaves the export of the state to the caller of Open. So a leader can first check that the receiver of
// the snapshot responds.
type Lazy struct{ *Store }

// Open is like [Store.Open], but the content of a marker is an [*Unexported].
func (s Lazy) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	m, err := readMeta(filepath.Join(s.dir, id, "meta"))
	var f *os.File
	if err == nil && m.Kind == Received {
		f, err = os.Open(filepath.Join(s.dir, id, "state"))
	}
	s.mu.Unlock()
	if err == nil && m.Kind == Marker {
		if s.export.Load() == nil {
			return nil, nil, errNoExport
		}
		return m.raftMeta(), &Unexported{s.Store, m}, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	if err := m.verify(f); err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("open snapshot %s: %w: %w", id, damage.ErrState, err)
	}
	return m.raftMeta(), &receivedSnapshot{File: f, id: id, size: m.Size}, nil
}

// Verify reads a received snapshot completely. A marker has no content.
func (s *Store) Verify(m *Meta) error {
	if m.Kind != Received {
		return nil
	}
	_, file, err := s.Open(m.ID())
	if err != nil {
		return err
	}
	return file.Close()
}

// receivedSnapshot is the open file of a received snapshot. Raft passes it on to the restore, and [Store.Restored] finds the id
// in it.
type receivedSnapshot struct {
	*os.File
	id   string
	size int64
}

var errNoExport = errors.New("this node does not have the state of the marker yet")

// ExportWith sets the function that exports the state when a marker is opened. It returns the last entry that the
// export includes.
func (s *Store) ExportWith(export func(context.Context, io.Writer) (index uint64, err error)) {
	s.export.Store(&export)
}

// Unexported stands for the content of a marker.
type Unexported struct {
	store  *Store
	marker *Meta
}

// Read fails: call [Unexported.Export].
func (*Unexported) Read([]byte) (int, error) { return 0, errors.New("the state was not exported") }

// Close does nothing.
func (*Unexported) Close() error { return nil }

// Export exports the state to a file without a name, so that nothing remains after a crash.
func (u *Unexported) Export() (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, export := u.marker, u.store.export.Load()
	f, err := os.CreateTemp(u.store.dir, "tmp-export-*")
	if err != nil {
		return nil, nil, fmt.Errorf("export state: %w", err)
	}
	// The name is removed at once. The open file stays usable until it is closed.
	if err = os.Remove(f.Name()); err == nil {
		var index uint64
		index, err = (*export)(context.Background(), f)
		if err == nil && index < m.Index {
			err = fmt.Errorf("the state ends at entry %d, before its snapshot at %d", index, m.Index)
		}
	}
	meta := m.raftMeta()
	if err == nil {
		meta.Size, err = f.Seek(0, io.SeekEnd)
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("export state: %w", err)
	}
	return meta, f, nil
}

// Restored turns a received snapshot into a marker. It must be called when the state was restored from what [Store.Open]
// returned. The state now includes index.
func (s *Store) Restored(from io.ReadCloser, index uint64) error {
	if r := receivedIn(from); r != nil {
		return s.restored(r.id, index)
	}
	return nil
}

// Discard removes a received snapshot that was not restored. from is what [Store.Open] has returned.
func (s *Store) Discard(from io.ReadCloser) error {
	r := receivedIn(from)
	if r == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.remove(r.id), durable.SyncDir(s.dir))
}

// SizeOf returns the size of a received snapshot, or 0. from is what [Store.Open] has returned.
func SizeOf(from io.ReadCloser) uint64 {
	if r := receivedIn(from); r != nil {
		return uint64(r.size)
	}
	return 0
}

// receivedIn returns the received snapshot that a reader reads, or nil. Raft wraps the reader to count its progress.
func receivedIn(from io.ReadCloser) *receivedSnapshot {
	if w, ok := from.(raft.ReadCloserWrapper); ok {
		from = w.WrappedReadCloser()
	}
	r, _ := from.(*receivedSnapshot)
	return r
}

// restored makes a received snapshot a marker, and frees its data. The restored state must be durable and include
// index.
func (s *Store) restored(id string, index uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := filepath.Join(s.dir, id)
	m, err := readMeta(filepath.Join(path, "meta"))
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	s.latest.Store(max(s.latest.Load(), m.Index)) // the newest snapshot that the state includes
	m.Kind, m.Restored, m.Size, m.CRC = Marker, index, 0, 0
	if err := durable.WriteFile(filepath.Join(path, "meta"), m.encode()); err != nil {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	return os.RemoveAll(filepath.Join(path, "state"))
}
