package snapshot

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/raftlog/damage"
)

// Store is Raft's snapshot store. Each snapshot has a directory, and the names sort in the order of snapshots:
//
//	<index>-<term>-<seq>/meta     header line with CRC-32C, then JSON ([Meta])
//	<index>-<term>-<seq>/state    a marker, or a received export of the state
//	tmp-…                         unfinished; removed at open
//
// A snapshot of this node is a *marker*. The state up to its index is already on this node's disk, and a copy at each
// log compaction would double all writes. When a marker is opened, the state is exported. The export may be newer than
// the marker. This is safe, because the state has its own index and skips the entries that it includes.
//
// A *received* snapshot contains the state of another node. It is kept until it is restored. Then it becomes a marker.
type Store struct {
	dir    string
	logger *slog.Logger
	// export writes a copy of the state. It is nil while Raft starts. Raft opens a snapshot then only to restore it, and a marker
	// has nothing to restore from.
	export atomic.Pointer[func(context.Context, io.Writer) (uint64, error)]

	latest atomic.Uint64 // index of the newest snapshot that the state includes. 0: none

	mu  sync.Mutex // protects the list of directories while old ones are removed
	seq uint64     // of the newest snapshot
}

const keepSnapshots = 2

// Open opens the store in dir, and creates it if necessary. It removes unfinished snapshots.
func Open(dir string, logger *slog.Logger) (*Store, error) {
	if err := durable.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("create snapshot directory: %w", err)
	}
	s := &Store{dir: dir, logger: logger}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "tmp-") {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return nil, fmt.Errorf("remove unfinished snapshot: %w", err)
			}
		}
	}
	names, err := s.names()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		s.seq = max(s.seq, parseID(name).Seq)
	}
	metas, _, err := s.list()
	if err != nil {
		return nil, err
	}
	if len(metas) > 0 && metas[0].Kind == Marker {
		s.latest.Store(metas[0].Index)
	}
	for _, m := range metas {
		// Restored is not 0 if the marker was once a received snapshot. A crash can have come before its data were removed.
		if m.Kind == Marker && m.Restored != 0 {
			if err := os.RemoveAll(filepath.Join(dir, m.ID(), "state")); err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

// names returns the directories of the snapshots, newest first.
func (s *Store) names() (names []string, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "tmp-") {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	slices.Reverse(names)
	return names, nil
}

// list returns the snapshots with an undamaged meta file, newest first, and the directories of the damaged ones. Those are
// removed later. So if a read fails for a reason of the machine, such as too many open files, list returns an error instead.
func (s *Store) list() (metas []*Meta, damaged []string, err error) {
	names, err := s.names()
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		m, err := readMeta(filepath.Join(s.dir, name, "meta"))
		if err == nil && m.ID() != name {
			err = fmt.Errorf("it contains the data of snapshot %s", m.ID())
		}
		if damage.OfMachine(err) {
			return nil, nil, fmt.Errorf("snapshot %s: %w", name, err)
		}
		if err != nil {
			s.logger.Warn("a snapshot is damaged", "snapshot", name, "error", err)
			damaged = append(damaged, name)
			continue
		}
		metas = append(metas, m)
	}
	return metas, damaged, nil
}

// Newest returns the newest snapshot, or nil. If it is damaged, this is an error, because an older one could lose
// entries.
func (s *Store) Newest() (*Meta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, damaged, err := s.list()
	if err != nil {
		return nil, err
	}
	// Both lists begin with their newest snapshot, and the names sort in the order of snapshots.
	if len(damaged) > 0 && (len(metas) == 0 || damaged[0] > metas[0].ID()) {
		return nil, fmt.Errorf("%w: the newest snapshot, %s, is damaged", damage.ErrState, damaged[0])
	}
	if len(metas) == 0 {
		return nil, nil
	}
	return metas[0], nil
}

// Latest returns the last entry that both the newest snapshot and the state include. 0: there is none.
func (s *Store) Latest() uint64 { return s.latest.Load() }

// HasReceived reports whether a snapshot can contain a state: one that was received and not restored, or a damaged one.
func (s *Store) HasReceived() (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, damaged, err := s.list()
	return len(damaged) > 0 || slices.ContainsFunc(metas, func(m *Meta) bool { return m.Kind == Received }), err
}

// Highest returns the highest index of any snapshot, damaged or not. 0: there is none.
func (s *Store) Highest() (index uint64, err error) {
	names, err := s.names()
	for _, name := range names {
		index = max(index, parseID(name).Index)
	}
	return index, err
}

// Configuration returns the members in the newest undamaged snapshot, or none if there is no such snapshot.
func (s *Store) Configuration() raft.Configuration {
	metas, _, err := s.list()
	if err != nil || len(metas) == 0 {
		return raft.Configuration{}
	}
	return raft.DecodeConfiguration(metas[0].Configuration)
}

// List implements raft.SnapshotStore. It returns only the newest snapshot. Otherwise, if that cannot be opened, Raft
// would use an older one, and the entries after it may be gone.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	m, err := s.Newest()
	if err != nil || m == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{m.raftMeta()}, nil
}

// reap removes all but the newest snapshots. The caller has s.mu.
func (s *Store) reap() error {
	metas, old, err := s.list()
	if err != nil {
		return err
	}
	for _, m := range metas[min(len(metas), keepSnapshots):] {
		old = append(old, m.ID())
	}
	for _, name := range old {
		if err := s.remove(name); err != nil {
			return err
		}
	}
	return nil
}

// remove removes a snapshot. The caller has s.mu.
func (s *Store) remove(name string) error {
	// The directory is renamed first, because a half-removed one would look like a damaged snapshot.
	tmp := filepath.Join(s.dir, "tmp-reap-"+name)
	err := os.Rename(filepath.Join(s.dir, name), tmp)
	if err == nil {
		err = os.RemoveAll(tmp)
	}
	if err != nil {
		return fmt.Errorf("remove snapshot: %w", err)
	}
	return nil
}

// castagnoli is for the CRC-32C of the files meta and state, which meta.go and sink.go compute.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)
