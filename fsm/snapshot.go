package fsm

import (
	"context"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/fsm/stored"
)

// SnapshotMarker is the beginning of a snapshot that this node took itself. The state is in Badger. It is exported when
// the snapshot is opened for another node. The applied index follows the marker, as 16 hex digits. The snapshot of another
// node is an export instead.
const SnapshotMarker = "RUNLOGM1"

// Snapshot is called on Raft's FSM goroutine. The snapshot contains no state. Persist waits until Badger has everything
// up to the snapshot's index. After that, Raft can remove the log before it.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	return &markerSnapshot{m: m, index: m.Applied()}, nil
}

// markerSnapshot is a Raft snapshot that has only an index. The state itself is in Badger.
type markerSnapshot struct {
	m     *Machine
	index uint64
}

// Persist waits for the flush and writes the marker. It can run at the same time as Apply.
func (s *markerSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.m.Flush(context.Background())
	if err == nil {
		_, err = fmt.Fprintf(sink, "%s%016x", SnapshotMarker, s.index)
	}
	if err != nil {
		return fmt.Errorf("fsm: snapshot at index %d: %w", s.index, joinCancel(sink, err))
	}
	return sink.Close()
}

func joinCancel(sink raft.SnapshotSink, err error) error {
	if cancel := sink.Cancel(); cancel != nil {
		return fmt.Errorf("%w (and cancelling: %v)", err, cancel)
	}
	return err
}

// Release does nothing, because a marker uses no resources.
func (s *markerSnapshot) Release() {}

// Export writes the state as of the call, or a later one. It returns the applied index of this state. It fails if
// [Machine.Restore] or [Machine.Close] is called meanwhile. They do not wait for w.
func (m *Machine) Export(ctx context.Context, w io.Writer) (index uint64, err error) {
	err = m.streamState(ctx, w, func(ctx context.Context, st *stored.Store, w io.Writer) error {
		return st.Export(ctx, w, func(mt *stored.Meta) error { index = mt.Index; return nil })
	})
	if err != nil {
		return 0, fmt.Errorf("fsm: export: %w", err)
	}
	return index, nil
}

// ExportBytes estimates the size of the keys and values that [Machine.Export] would write. It reads only the keys.
func (m *Machine) ExportBytes(ctx context.Context) (size uint64, err error) {
	err = m.Flush(ctx)
	if err == nil {
		err = readLong(ctx, m.state, func(ctx context.Context, st *stored.Store) (err error) {
			size, err = st.ExportBytes(ctx)
			return err
		})
	}
	if err != nil {
		return 0, fmt.Errorf("fsm: measure an export: %w", err)
	}
	return size, nil
}
