// Package trimming stands between Raft and its log, and decides which entries the log loses, and when.
package trimming

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Log is a log store that removes old entries only when [Log.Trim] is called. Raft would remove them after each
// snapshot, even if a follower still needs them. Here, Raft's request only releases the entries: Trim may remove them later.
//
// Log also lets a received snapshot replace all entries. Raft would keep some of them in a store that allows gaps. They
// may never have been committed, and as a leader, the node would send them to others.
type Log struct {
	raft.LogStore
	released chan struct{} // see [Log.Released]
	// replaced is the last index of a log that was removed completely, until the next entry is stored. 0: none.
	replaced atomic.Uint64

	mu      sync.Mutex // held while entries are removed
	upTo    uint64     // Raft needs no entry up to this index. 0: Trim has nothing to do
	stopped bool
}

// NewLog wraps a log store. The store must report its errors itself: [Log.Trim] does not.
func NewLog(store raft.LogStore) *Log {
	return &Log{LogStore: store, released: make(chan struct{}, 1)}
}

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft empty the log when it has received a snapshot.
func (l *Log) IsMonotonic() bool { return true }

// DeleteRange implements raft.LogStore. It removes the end of the log, or all of it, at once. The beginning is only
// released.
func (l *Log) DeleteRange(lo, hi uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, err := l.FirstIndex()
	last, lastErr := l.LastIndex()
	if err = errors.Join(err, lastErr); err != nil {
		return err
	}
	// Raft also compacts an empty log. Return early, so that l.replaced keeps the end of the log that was removed before.
	if last == 0 {
		return nil
	}
	if hi < last {
		// This is a compaction after a snapshot.
		l.release(hi)
		return nil
	}
	if lo <= first {
		// The whole log is removed, as after a received snapshot. GetLog needs to know where that log ended.
		l.replaced.Store(last)
	}
	return l.LogStore.DeleteRange(lo, hi)
}

// Release lets [Log.Trim] remove the entries up to index, although Raft has not asked for that. A snapshot must include
// them, and a later entry must be committed.
func (l *Log) Release(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release(index)
}

// release is Release for a caller that holds mu.
func (l *Log) release(index uint64) {
	l.upTo = max(l.upTo, index)
	select {
	case l.released <- struct{}{}:
	default:
	}
}

// Released gets a signal when there is something for [Log.Trim].
func (l *Log) Released() <-chan struct{} { return l.released }

// Trim removes released entries. needed returns the first index that must stay, for example for a follower. Trim calls it only if
// there are released entries. done says that no released entry is left.
func (l *Log) Trim(needed func() uint64) (done bool) {
	l.mu.Lock()
	idle := l.upTo == 0
	l.mu.Unlock()
	if idle {
		return true
	}
	keep := needed()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return true
	}
	first, err := l.FirstIndex()
	if err != nil {
		return false
	}
	// Remove the entries that are both released and not needed. With upTo 100 and keep 80, these are the entries up to 79.
	if first > 0 && first < keep && first <= l.upTo && l.LogStore.DeleteRange(first, min(l.upTo, keep-1)) != nil {
		return false
	}
	// No released entry is left if the log is empty, or if it now begins after upTo.
	if first == 0 || l.upTo < max(first, keep) {
		l.upTo = 0
	}
	return l.upTo == 0
}

// Stop returns when [Log.Trim] does not use the store any more. Then the store can be closed.
func (l *Log) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
}

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	l.replaced.Store(0)
	return l.LogStore.StoreLogs(logs)
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// GetLog implements raft.LogStore.
//
// Raft still remembers the end of a log that a snapshot has replaced. If that log was longer than the snapshot, Raft
// compares the leader's next entries with entries that are gone. It rejects them, and gets the snapshot again, for ever
// (hashicorp/raft#697). So such an entry is returned with term 0. No leader has this term: Raft sees a conflict, and
// takes the leader's entries.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) && index <= l.replaced.Load() {
		*entry = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return err
}
