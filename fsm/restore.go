package fsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/runlog/runlog/fsm/stored"
)

// Restore replaces the state by an export, which is a snapshot with the whole state. It builds a new database next to the
// current one, checks it, and then switches to it. Raft's FSM goroutine calls Restore, so no entry is applied in the meantime.
// After a crash before the switch, the node has the old state. After the switch, it has the new one.
//
// A snapshot that this node took itself contains no state. Restore rejects it, because its state is the one that is
// already open.
func (m *Machine) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	next, resident, err := stored.ImportStore(m.cfg.location(), m.state.Store.Dir(), rc)
	if err != nil {
		return fmt.Errorf("fsm: restore: %w", err)
	}
	if err := m.switchTo(next, &resident); err != nil {
		return fmt.Errorf("fsm: restore: %w", err)
	}
	m.cfg.Logger.Info("state restored", "index", m.Applied())
	return nil
}

// switchTo makes next the machine's store. It reads nothing from it, because all readers wait during the switch. resident is
// the part of next that is always in memory, and was read before. Open views continue to use the old store, but long reads
// end: see [readLong]. If the switch fails, the machine stops and writes nothing more. The files on disk then decide which
// store the next start opens.
func (m *Machine) switchTo(next *stored.Store, resident *stored.Resident) error {
	m.flusher.stop()
	m.state.Mu.Lock()
	old := m.state.Store
	var err error
	if next.Dir() != "" { // a store in memory has no directory
		err = stored.SwitchCurrent(m.cfg.Dir, filepath.Base(next.Dir()))
	}
	if err == nil {
		m.useStore(next, resident)
	}
	m.state.Mu.Unlock()
	if err != nil {
		m.state.Fatal(fmt.Errorf("fsm: restore: %w", err))
		return err
	}
	m.flusher.start()
	m.watches.WakeAll()
	return errors.Join(old.Close(), old.Delete())
}

// Digest returns a hash of all stored and replicated data. The hash does not depend on the segments in which the data
// was flushed. Digest reads all data, so it is for tests and offline checks.
func (m *Machine) Digest(ctx context.Context) (uint64, error) {
	if err := m.Flush(ctx); err != nil {
		return 0, err
	}
	st, err := m.state.HoldStore()
	if err != nil {
		return 0, err
	}
	defer st.ReleaseLong()
	return st.Digest()
}
