package fsm

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/sleep"
)

// A deletion only makes content unreachable: Badger's files and the search index still have its bytes. Erasure removes
// them.

// Deletions returns a number that changes whenever deleted content may have reached this node's files, so that another
// erasure is needed. That is when an entry deletes something, when an entry writes to a deleted run, and when the state is
// replaced. It is 0 if the machine was opened empty and none of this has happened. It changes before [Machine.Applied]
// includes the entry.
func (m *Machine) Deletions() uint64 { return m.state.Deletions.Load() }

// maintenancePoll is how often Erase checks whether Badger's other maintenance has ended.
const maintenancePoll = 100 * time.Millisecond

// Erase returns nil when no file of the state or its index has the content of runs and streams that were deleted before the call.
// A fork is a stream that shares the first records of another log. Such records stay: see [Machine.KeepingForks]. Erase rewrites
// all tables, and waits for running exports and scrubs (checks of all stored data). So it can take long. The machine works
// meanwhile.
func (m *Machine) Erase(ctx context.Context) error {
	if err := m.erase(ctx); err != nil {
		return fmt.Errorf("fsm: erase: %w", m.state.StopIfDamaged(err))
	}
	return nil
}

func (m *Machine) erase(ctx context.Context) error {
	// The caller may have seen a change of Deletions whose entry Applied does not include yet. The flush below covers only
	// what Applied includes, so wait for that entry first.
	if err := m.WaitApplied(ctx, m.state.Meta().Index); err != nil {
		return err
	}
	if err := m.indexer.Erase(ctx); err != nil {
		return err
	}
	// Flush the deletions to Badger, and find out which store has them.
	var st *stored.Store
	if err := m.viewFlushed(ctx, func(v *stored.View) error { st = v.Store; return nil }); err != nil {
		return err
	}
	// Only the flusher may start background work in Badger, and only one such work can run. So ask the flusher again and
	// again, until it has started the erasure. Tasks.Await runs the function in the flusher's goroutine.
	ended := make(chan error, 1)
	for {
		var started bool
		err := m.state.Tasks.Await(ctx, st, func() error {
			started = m.flusher.maintenance.StartErase(ctx, func(err error) { ended <- err })
			return nil
		})
		if err != nil {
			return err
		}
		if started {
			break
		}
		if err := sleep.For(ctx, maintenancePoll); err != nil {
			return err
		}
	}
	select {
	case err := <-ended:
		return err
	case <-ctx.Done(): // Badger's merge cannot be interrupted. It continues, and closing the store waits for it
		return ctx.Err()
	}
}

// KeepingForks returns the forks that keep the records of deleted runs, sorted by name.
func (m *Machine) KeepingForks(ctx context.Context) (forks []event.KeepingFork, err error) {
	err = m.viewFlushed(ctx, func(v *stored.View) (err error) {
		forks, err = stored.KeepingForks(v.Txn)
		return err
	})
	return forks, err
}
