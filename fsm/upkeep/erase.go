package upkeep

import (
	"context"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/stored"
)

// StartErase starts to remove the content of deleted runs and streams from all files of the store. This includes every
// deletion that is flushed. The work runs in the background until it is done, ctx ends or [Chores.Stop] is called. Then
// ended gets the result. StartErase returns false and does nothing while Badger does other maintenance.
func (c *Chores) StartErase(ctx context.Context, ended func(error)) bool {
	st := c.Store
	// With a time of 0, Compacted does not wait. It only reports whether no maintenance is running.
	if !st.Compacted(0) {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	c.reclaimer.cancel = cancel // for Chores.Stop
	st.StartErase(ctx, func() error { return removeDeletedContent(ctx, st) }, func(err error) {
		cancel()
		ended(err)
	})
	return true
}

// removeDeletedContent removes all keys with content of deleted runs and streams, in batches. The regular sweeps
// (deleted_logs.go) have not reached some of these keys yet, and never remove others.
func removeDeletedContent(ctx context.Context, st *stored.Store) error {
	var keys [][]byte
	err := st.ViewWhole(func(txn *badger.Txn) error {
		return stored.EachDeletedContent(ctx, txn, func(key []byte) error {
			if keys = append(keys, key); len(keys) < keysPerStep {
				return nil
			}
			defer func() { keys = nil }()
			return st.Remove(keys)
		})
	})
	if err != nil {
		return err
	}
	return st.Remove(keys)
}
