package guard

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/internal/watchdog"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/logstore"
)

// timeout is how long one write of the log, or of term and vote, may take. After that, the disk counts as hung.
const timeout = 3 * time.Second

// slowestDisk is how many bytes a second a disk must write. A slower one counts as hung.
const slowestDisk = 4 << 20

// Log is between Raft and its log store.
//
// It checks the checksum of each command entry before the entry is stored, and after it is read to be sent or
// applied. Otherwise nobody would notice damage in bbolt or a changed bit in memory. If the store returns an error or
// is slow, it stops the node (fail). Raft would retry for ever, and a leader with a hanging disk would stay the
// leader, because heartbeats need no disk. Log also keeps the newest entries in memory, because each entry is read
// again at once: by the leader for each follower, and by a follower to apply it.
type Log struct {
	// Growth counts what was stored since the last snapshot.
	Growth Growth
	// Writing is called with entries that were checked and are about to be stored, so that a leader can send them during its
	// write. The function that it returns is called when they are durable. Set it before Raft starts.
	Writing func([]*raft.Log) (durable func())

	inner    raft.LogStore
	fail     func(error)
	took     prometheus.Observer // of each write, in seconds
	recent   recentEntries
	deadline *watchdog.Timer // runs while StoreLogs does; StoreLogs is never called concurrently
	// broken is the error of a failed write. The node needs a moment to stop. A write in this time could succeed,
	// although the file has lost data.
	broken error
}

// NewLog returns a guard of inner. [Growth.Full] signals that a snapshot is due when the log has grown by limit bytes. fail is
// called from any goroutine when the node must stop.
func NewLog(inner raft.LogStore, limit int64, took prometheus.Observer, fail func(error)) *Log {
	g := &Log{inner: inner, fail: fail, took: took, Growth: Growth{limit: limit, full: make(chan struct{}, 1)}}
	g.Writing = func([]*raft.Log) func() { return func() {} }
	g.deadline = watchdog.New(timeout, func() {
		fail(fmt.Errorf("a write of the log takes longer than %s, and a second more for each %d MiB", timeout, slowestDisk>>20))
	})
	return g
}

// StoreLogs stores entries durably, or stops the node.
func (g *Log) StoreLogs(logs []*raft.Log) error {
	if g.broken != nil {
		return g.broken
	}
	size := int64(0)
	for _, l := range logs {
		if err := logstore.CheckCommand(l); err != nil {
			g.fail(fmt.Errorf("entry %d is damaged before it is stored: %w", l.Index, err))
			return err
		}
		size += sizeOf(l)
	}
	durable := g.Writing(logs)
	began := time.Now()
	// A large write gets more time than timeout: a second for each slowestDisk bytes.
	g.deadline.StartWith(time.Duration(size) * time.Second / slowestDisk)
	err := g.inner.StoreLogs(logs)
	g.deadline.Stop()
	g.took.Observe(time.Since(began).Seconds())
	if err != nil {
		g.broken = err
		g.fail(fmt.Errorf("write the log: %w", err))
		return err
	}
	g.recent.add(logs)
	durable()
	g.Growth.add(size, int64(len(logs)))
	return nil
}

// StoreLog stores one entry.
func (g *Log) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// GetLog reads one entry. If it is damaged, the node stops, because Raft must not send or apply it.
func (g *Log) GetLog(index uint64, l *raft.Log) error {
	if g.recent.get(index, l) {
		return nil
	}
	err := g.read(index, l)
	// The counts of Growth begin at zero in each process. But while Raft starts, it reads the entries after the last snapshot
	// once. Growth.reads is set for that time, so that the growth from before the restart counts, too.
	if err == nil && g.Growth.reads.Load() {
		g.Growth.add(sizeOf(l), 1)
	}
	return err
}

// read reads one entry from the store, not from memory.
func (g *Log) read(index uint64, l *raft.Log) error {
	if err := g.inner.GetLog(index, l); err != nil {
		if errors.Is(err, damage.ErrLog) {
			g.fail(fmt.Errorf("read the log: %w", err))
		}
		return err // not wrapped: Raft also asks for compacted entries and compares with ErrLogNotFound
	}
	if err := logstore.CheckCommand(l); err != nil {
		g.fail(fmt.Errorf("%w: entry %d: %w", damage.ErrLog, index, err))
		return err
	}
	return nil
}

// DeleteRange removes entries at the beginning (compaction) or at the end (conflict with the leader's log). After an
// error, Raft has a wrong view of the end of the log. So an error stops the node, too.
func (g *Log) DeleteRange(min, max uint64) error {
	g.recent.drop(min, max)
	if err := g.inner.DeleteRange(min, max); err != nil {
		g.fail(fmt.Errorf("delete log entries %d to %d: %w", min, max, err))
		return err
	}
	return nil
}

// FirstIndex returns the first index in the log, or 0 if it is empty.
func (g *Log) FirstIndex() (uint64, error) { return g.inner.FirstIndex() }

// LastIndex returns the last index in the log, or 0 if it is empty.
func (g *Log) LastIndex() (uint64, error) { return g.inner.LastIndex() }

// IsMonotonic reports whether the store rejects gaps.
func (g *Log) IsMonotonic() bool {
	m, ok := g.inner.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
