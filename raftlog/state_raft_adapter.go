package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// raftFSM is the state machine for Raft. It wraps the State, and adds what the node must record around it:
//
//   - the commit index, so that a restart can replay the committed entries without a leader;
//   - the index of the last configuration;
//   - where each term begins;
//   - damage that Apply finds;
//   - which snapshots are markers. A marker has no copy of the state. It only says that the state on this disk includes an
//     index. A local snapshot is always a marker, and a received one becomes a marker when it is restored.
//
// When another node needs a marker's content, the [exporter] at the end of this file writes a copy of the state.
type raftFSM struct {
	State
	snapshots       *snapshot.Store
	configIndex     *configIndex
	markDamaged     func(error)
	recordCommitted func(*raft.Log)
	space           *snapshotSpace
	terms           *termMemory
	started         func() error // returns an error while the node opens
	failed          error        // of the last Restore. Raft does not return it
}

// ApplyBatch implements raft.BatchingFSM. It records that the entries are committed before a reader can see them.
func (m *raftFSM) ApplyBatch(logs []*raft.Log) []any {
	if last := len(logs) - 1; last >= 0 && logs[last].Index > m.Applied() {
		m.recordCommitted(logs[last])
	}
	return m.apply(logs)
}

// apply applies entries. If the state cannot be read, the process ends in a panic. The damage is recorded before.
func (m *raftFSM) apply(logs []*raft.Log) []any {
	defer func() {
		if p := recover(); p != nil {
			if err, ok := p.(error); ok {
				m.markDamaged(err)
			}
			panic(p)
		}
	}()
	m.terms.record(logs)
	results := m.State.ApplyBatch(logs)
	m.configIndex.applied(logs)
	return results
}

// replayCommitted applies the entries that the previous process had applied, but not flushed. Raft would do that only
// when there is a leader, and readers would see an older state until then.
func (m *raftFSM) replayCommitted(log *logstore.Log) error {
	committed, err := log.Committed()
	if err != nil {
		return err
	}
	for index := m.Applied() + 1; index <= committed; index++ {
		l := new(raft.Log)
		if err := log.GetLog(index, l); err != nil {
			return fmt.Errorf("replay entry %d: %w", index, err)
		}
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration { // Raft keeps the other types to itself
			m.apply([]*raft.Log{l})
		}
	}
	return nil
}

// Snapshot implements raft.FSM.
func (m *raftFSM) Snapshot() (raft.FSMSnapshot, error) {
	s, err := m.State.Snapshot()
	if err != nil {
		return nil, err
	}
	return localSnapshot{s}, nil
}

// localSnapshot is a snapshot of this node's own state. Raft uses the same kind of sink for local and received snapshots, so
// this type tells the sink which one it gets.
type localSnapshot struct{ raft.FSMSnapshot }

// Persist implements raft.FSMSnapshot. It is called only for local snapshots.
func (s localSnapshot) Persist(to raft.SnapshotSink) error {
	if k, ok := to.(*snapshot.Sink); ok {
		k.MarkLocal()
	}
	return s.FSMSnapshot.Persist(to)
}

// Restore implements raft.FSM. It replaces the state, and then makes the snapshot a marker.
func (m *raftFSM) Restore(rc io.ReadCloser) error {
	watched := m.space.watch(rc, snapshot.SizeOf(rc))
	m.failed = m.State.Restore(watched)
	if watched.stopped != nil && m.failed != nil {
		m.failed = watched.stopped // the state machine takes any error of its reader for damage
		// The node still has its old state and log, and the leader sends the snapshot again. But the snapshot that a start finds
		// can be all that a repair has left.
		if m.started() == nil {
			m.failed = errors.Join(m.failed, m.snapshots.Discard(rc))
		}
	}
	if err := m.failed; err != nil {
		return fmt.Errorf("restore state: %w", err)
	}
	if err := m.snapshots.Restored(rc, m.State.Applied()); err != nil {
		return err
	}
	return m.configIndex.restored(m.snapshots)
}

// errExportNoSpace ends an export that would fill the disk. The follower that needs the copy then has to wait. That is better
// than a leader that is suspended because its disk is full, after which the next leader would get the same request.
var errExportNoSpace = errors.New("there is not enough disk space for a copy of the state")

// exporter writes copies of the state to files on this node's disk. It stops if there is too little space or if the
// node closes. Otherwise closing would wait minutes for a large state.
type exporter struct {
	state interface {
		Export(ctx context.Context, w io.Writer) (index uint64, err error)
	}
	disk    func() diskspace.Reading
	closing <-chan struct{}
}

// export writes one copy and returns its index.
func (e *exporter) export(ctx context.Context, w io.Writer) (uint64, error) {
	return e.state.Export(ctx, spaceWriter{w, e})
}

// spaceWriter fails when the disk is nearly full, or when the node closes.
type spaceWriter struct {
	io.Writer
	e *exporter
}

// Write implements io.Writer.
func (w spaceWriter) Write(p []byte) (int, error) {
	select {
	case <-w.e.closing:
		return 0, ErrClosed
	default:
	}
	if w.e.disk().Tight() {
		return 0, errExportNoSpace
	}
	return w.Writer.Write(p)
}
