// Package applied reads the entries that a node has applied, and applies them to another state. The continuous backup
// copies the log in this way.
package applied

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Entry is a log entry that the state includes.
type Entry struct {
	Index, Term uint64
	// Data contains the encoded commands. It is empty if the entry changed the members: then only the index advances.
	Data []byte
}

// ApplyTo applies the entry to a state that is not part of a running node.
func (e Entry) ApplyTo(state raft.BatchingFSM) {
	l := raft.Log{Index: e.Index, Term: e.Term, Type: raft.LogCommand, Data: e.Data}
	if len(e.Data) == 0 {
		l.Type = raft.LogConfiguration
	}
	state.ApplyBatch([]*raft.Log{&l})
}

// ErrTrimmed means that an entry is no longer in the log.
var ErrTrimmed = errors.New("the entry is no longer in the Raft log")

// keepFor is how long one call of [Log.Keep] lasts. So a reader that has stopped cannot fill the disk.
const keepFor = 30 * time.Second

// Log reads a node's log. All methods can be called from any goroutine.
type Log struct {
	store raft.LogStore

	mu    sync.Mutex
	keep  uint64    // the first index that [Log.Keep] has asked for
	until time.Time // when that request expires
}

// NewLog returns a reader of store.
func NewLog(store raft.LogStore) *Log { return &Log{store: store} }

// Read calls f with the entries from first to last, which must be applied. It leaves out the entries that Raft does not
// give to the state. f must not change an entry's data.
func (l *Log) Read(first, last uint64, f func(Entry) error) error {
	for index := first; index <= last; index++ {
		var entry raft.Log
		err := l.store.GetLog(index, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound):
			return fmt.Errorf("read entry %d: %w", index, ErrTrimmed)
		case err != nil:
			return fmt.Errorf("read entry %d: %w", index, err)
		case entry.Type == raft.LogCommand:
			err = f(Entry{Index: index, Term: entry.Term, Data: entry.Data})
		case entry.Type == raft.LogConfiguration:
			err = f(Entry{Index: index, Term: entry.Term})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Keep asks a leader to keep the entries from index on for the next 30 seconds. A leader with a low disk does not.
func (l *Log) Keep(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep, l.until = index, time.Now().Add(keepFor)
}

// Needed tells the compaction of the log where to stop. It returns the first index that [Log.Keep] asks for, or math.MaxUint64 if
// it asks for none.
func (l *Log) Needed() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().After(l.until) {
		return math.MaxUint64
	}
	return l.keep
}
