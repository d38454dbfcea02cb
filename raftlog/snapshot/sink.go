package snapshot

import (
	"bufio"
	"fmt"
	"hash"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/durable"
)

// Sink writes one snapshot into a temporary directory. Close makes it durable and renames the directory. So a
// snapshot is either complete or does not exist.
type Sink struct {
	store *Store
	meta  Meta
	dir   string
	file  *os.File
	buf   *bufio.Writer
	crc   hash.Hash32
	done  bool
}

// Create implements raft.SnapshotStore. The snapshot counts as received, unless MarkLocal is called.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if version != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("snapshot version %d is not supported", version)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	k := &Sink{store: s, crc: crc32.New(castagnoli), meta: Meta{
		Index: index, Term: term, Seq: s.seq, Kind: Received,
		Configuration: raft.EncodeConfiguration(configuration), ConfigurationIndex: configurationIndex,
	}}
	k.dir = filepath.Join(s.dir, "tmp-"+k.meta.ID())
	err := os.Mkdir(k.dir, 0o750)
	if err == nil {
		k.file, err = os.OpenFile(filepath.Join(k.dir, "state"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	}
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	k.buf = bufio.NewWriterSize(k.file, 1<<18)
	return k, nil
}

// MarkLocal says that this node has taken the snapshot itself. Such a snapshot is a marker: it has no copy of the state, and only
// says that the state on this disk includes the snapshot's index.
func (k *Sink) MarkLocal() { k.meta.Kind = Marker }

// ID implements raft.SnapshotSink.
func (k *Sink) ID() string { return k.meta.ID() }

// Write implements raft.SnapshotSink.
func (k *Sink) Write(p []byte) (int, error) {
	n, err := k.buf.Write(p)
	k.crc.Write(p[:n])
	k.meta.Size += int64(n)
	return n, err
}

// Close implements raft.SnapshotSink. If it returns nil, the snapshot survives a crash.
func (k *Sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	k.meta.CRC = k.crc.Sum32()
	err := k.buf.Flush()
	if err == nil {
		err = k.file.Sync()
	}
	if cerr := k.file.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = durable.WriteFile(filepath.Join(k.dir, "meta"), k.meta.encode())
	}
	if err != nil {
		os.RemoveAll(k.dir)
		return fmt.Errorf("write snapshot %s: %w", k.ID(), err)
	}
	s := k.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.Rename(k.dir, filepath.Join(s.dir, k.ID())); err != nil {
		os.RemoveAll(k.dir)
		return fmt.Errorf("write snapshot %s: %w", k.ID(), err)
	}
	if err := durable.SyncDir(s.dir); err != nil {
		return fmt.Errorf("write snapshot %s: %w", k.ID(), err)
	}
	if k.meta.Kind == Marker {
		// latest is the last entry that both the newest snapshot and the state include. The state includes a marker's index
		// already. For a received snapshot, that is true only after its restore.
		s.latest.Store(max(s.latest.Load(), k.meta.Index))
	}
	return s.reap() // removes the old snapshots
}

// Cancel implements raft.SnapshotSink.
func (k *Sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	k.file.Close()
	return os.RemoveAll(k.dir)
}
