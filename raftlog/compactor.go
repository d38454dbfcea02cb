package raftlog

import (
	"context"
	"errors"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/guard"
)

// The limits of how many entries are kept behind a snapshot, whatever their size.
const (
	minTrailing = 64
	maxTrailing = 1_000_000
)

// compactor makes Raft compact its log. It takes a snapshot after each snapshotBytes of log. It also takes one when
// the disk becomes low, and then keeps almost no log behind it.
type compactor struct {
	raft                         *raft.Raft
	growth                       *guard.Growth   // of the log
	diskLow                      <-chan struct{} // see space.low
	snapshotBytes, trailingBytes int64
	logger                       *slog.Logger
}

// run compacts until ctx ends.
func (c *compactor) run(ctx context.Context) {
	for {
		least, trailing := c.snapshotBytes, c.trailingBytes
		select {
		case <-c.growth.Full():
		case <-c.diskLow:
			least, trailing = 0, 0
		case <-ctx.Done():
			return
		}
		bytes, entries := c.growth.Counted()
		if bytes < least {
			continue
		}
		rc := c.raft.ReloadableConfig()
		rc.TrailingLogs = trailingEntries(trailing, bytes, entries)
		err := c.raft.ReloadConfig(rc)
		if err == nil {
			err = c.raft.Snapshot().Error()
		}
		// The counter goes down even after an error. So the next attempt comes after the same amount of log.
		c.growth.Taken(bytes, entries)
		if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
			c.logger.Warn("snapshot failed", "error", err)
		}
	}
}

// trailingEntries returns how many entries of the average size have want bytes together. Raft counts the log that it
// keeps in entries, but their sizes differ up to a thousand times.
func trailingEntries(want, bytes, entries int64) uint64 {
	if bytes <= 0 || entries <= 0 {
		return minTrailing
	}
	per := max(bytes/entries, 1)
	return uint64(min(max(want/per, minTrailing), maxTrailing))
}
