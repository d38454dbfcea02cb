package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/runlog/runlog/internal/durable"
)

const (
	boltFile = "log.db"
	// nextBoltFile replaces boltFile at the end of a rewrite of the log (file_rewrite.go).
	nextBoltFile = "log.db.next"
)

// boltLog is the log in bbolt. bbolt only marks the pages of removed entries as free, so their content stays in the file. To
// erase it, [boltLog.rewrite] copies the remaining entries to a new file, and switches to that file while the log is used.
type boltLog struct {
	dir string

	writing   sync.Mutex // held for each change
	deletions uint64     // counts the calls of DeleteRange, so that a rewrite notices that its copy is outdated
	broken    error      // set if the switch to a new file could not be synced. Nothing can be stored after it
	closed    bool

	mu    sync.RWMutex // protects store for readers. To replace store, hold both mutexes
	store *raftboltdb.BoltStore
}

func openBoltLog(dir string) (*boltLog, error) {
	store, err := openBolt(filepath.Join(dir, boltFile))
	if err != nil {
		return nil, err
	}
	// Remove the copy of a rewrite that a crash has interrupted.
	if err := os.RemoveAll(filepath.Join(dir, nextBoltFile)); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return &boltLog{dir: dir, store: store}, nil
}

// openBolt opens a bbolt store that keeps its free list only in memory. If the list were written with each commit, it
// would grow with the file and take most of the time of a commit.
func openBolt(path string) (*raftboltdb.BoltStore, error) {
	s, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
		Timeout: time.Second, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType,
	}})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return s, nil
}

// FirstIndex implements raft.LogStore.
func (b *boltLog) FirstIndex() (uint64, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.store.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (b *boltLog) LastIndex() (uint64, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.store.LastIndex()
}

// GetLog implements raft.LogStore.
func (b *boltLog) GetLog(index uint64, l *raft.Log) error {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.store.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (b *boltLog) StoreLog(l *raft.Log) error { return b.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (b *boltLog) StoreLogs(logs []*raft.Log) error {
	b.writing.Lock()
	defer b.writing.Unlock()
	if b.broken != nil {
		return b.broken
	}
	return b.store.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore.
func (b *boltLog) DeleteRange(lo, hi uint64) error {
	b.writing.Lock()
	defer b.writing.Unlock()
	b.deletions++
	return b.store.DeleteRange(lo, hi)
}

// Close implements io.Closer.
func (b *boltLog) Close() error {
	b.writing.Lock()
	defer b.writing.Unlock()
	b.closed = true
	return b.store.Close()
}

// renew begins the erasure of removed entries: see [Log.Renew]. bbolt needs no preparation, so finish does all the work.
func (b *boltLog) renew() (finish func() error, err error) { return b.rewrite, nil }

// errChanged ends a rewrite of the log. The next attempt can succeed.
var errChanged = errors.New("entries were removed while the log was copied")

// rewrite replaces the file by one that has only the present entries. Writers wait only for the copy of the last ones.
func (b *boltLog) rewrite() error {
	b.writing.Lock()
	deletions := b.deletions
	b.writing.Unlock()
	path := filepath.Join(b.dir, nextBoltFile)
	next, err := openBolt(path)
	if err != nil {
		return errors.Join(err, os.RemoveAll(path))
	}
	// Copy twice without blocking writers. The second copy takes only what was stored during the first one, and so leaves little
	// for switchTo, which blocks them.
	if err = copyNewEntries(next, b); err == nil {
		err = copyNewEntries(next, b)
	}
	if err == nil {
		next, err = b.switchTo(next, deletions)
	}
	// next is now the store that is not used: the old one after a switch, and otherwise the copy.
	return errors.Join(err, next.Close(), os.RemoveAll(path))
}

// switchTo completes next and makes it the store, unless entries were removed since the copy began. It returns the store
// that is not used any more.
func (b *boltLog) switchTo(next *raftboltdb.BoltStore, deletions uint64) (unused *raftboltdb.BoltStore, err error) {
	b.writing.Lock()
	defer b.writing.Unlock()
	if b.closed || b.deletions != deletions {
		return next, errChanged
	}
	if err := copyNewEntries(next, b); err != nil {
		return next, err
	}
	if err := os.Rename(filepath.Join(b.dir, nextBoltFile), filepath.Join(b.dir, boltFile)); err != nil {
		return next, err
	}
	b.mu.Lock()
	unused, b.store = b.store, next
	b.mu.Unlock()
	if err := durable.SyncDir(b.dir); err != nil {
		// After a power failure, the old file could be back, without the entries that are stored from now on.
		b.broken = fmt.Errorf("replace %s: %w", boltFile, err)
	}
	return unused, b.broken
}

// copyBytes is how many bytes of entries one transaction of a copy has at least, except the last one.
const copyBytes = 4 << 20

// copyNewEntries appends the entries of from that come after the end of to.
func copyNewEntries(to, from raft.LogStore) error {
	first, firstErr := from.FirstIndex()
	last, lastErr := from.LastIndex()
	copied, err := to.LastIndex()
	if err = errors.Join(firstErr, lastErr, err); err != nil {
		return err
	}
	var batch []*raft.Log
	for index, bytes := max(first, copied+1), 0; index <= last; index++ {
		l := new(raft.Log)
		if err := from.GetLog(index, l); err != nil {
			return fmt.Errorf("copy entry %d: %w", index, err)
		}
		batch, bytes = append(batch, l), bytes+len(l.Data)
		if bytes < copyBytes && index < last {
			continue
		}
		if err := to.StoreLogs(batch); err != nil {
			return err
		}
		batch, bytes = nil, 0
	}
	return nil
}
