package logstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/telemetry"
)

// The kinds of log stores.
const (
	WAL  = "wal"  // hashicorp/raft-wal: one fsync per append
	Bolt = "bolt" // hashicorp/raft-boltdb: two fsyncs per append
)

// Stores are the stores of one node's Raft data.
type Stores struct {
	Votes *Votes
	Log   *Log
}

// Open opens term and vote, and the log in the store that kind names, in dir. It creates what is missing. Close it
// after Raft has ended.
func Open(dir, kind string, logger *slog.Logger) (*Stores, error) {
	return OpenSized(dir, kind, 0, logger)
}

// OpenSized is [Open] with the size of the new files of a [WAL]. 0 means 64 MiB.
func OpenSized(dir, kind string, segmentBytes int, logger *slog.Logger) (*Stores, error) {
	if err := durable.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("create raft directory: %w", err)
	}
	s := &Stores{}
	var err error
	if s.Votes, err = OpenVotes(dir); err != nil {
		return nil, err
	}
	if s.Log, err = openMarkedLog(dir, kind, segmentBytes, logger); err != nil {
		return nil, err
	}
	if err := durable.SyncDir(dir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// OpenLog opens only the log, with its mark: the file with the last index that was written.
func OpenLog(dir, kind string, logger *slog.Logger) (*Log, error) {
	return openMarkedLog(dir, kind, 0, logger)
}

// openMarkedLog treats a panic as damage, because lengths are read from the files. The same holds for a memory fault, because
// bbolt maps its file, and that file may have been cut short.
func openMarkedLog(dir, kind string, segmentBytes int, logger *slog.Logger) (c *Log, err error) {
	// The inner call makes memory faults panic now. The deferred call restores the earlier setting.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			c, err = nil, fmt.Errorf("%w: open: %v", damage.ErrLog, p)
		}
	}()
	mark, err := openLogMark(filepath.Join(dir, markFile))
	if err != nil {
		return nil, err
	}
	log, err := openLog(dir, kind, segmentBytes, logger)
	if err != nil {
		return nil, errors.Join(logError(err), mark.close())
	}
	return &Log{log, mark}, nil
}

// markFile is the log's mark, beside the log.
const markFile = "log-mark"

// RemoveLog removes the log in dir, of each kind, and its mark. Term and vote stay.
func RemoveLog(dir string) error {
	for _, name := range []string{"wal", boltFile, nextBoltFile, markFile} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// closableLog is the store below a [Log]: raft-wal or bbolt.
type closableLog interface {
	raft.LogStore
	io.Closer
	renew() (finish func() error, err error) // begins to replace the files, to erase old entries: see [Log.Renew]
	files() []string                         // the paths that the next start needs
}

func openLog(dir, kind string, segmentBytes int, logger *slog.Logger) (closableLog, error) {
	if kind == Bolt {
		return openBoltLog(dir)
	}
	path := filepath.Join(dir, "wal")
	if err := durable.MakeDir(path); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	return openWAL(path, cmp.Or(segmentBytes, wal.DefaultSegmentSize), logger)
}

// openWAL opens the log in raft-wal, with segments of that size. The directory must exist.
func openWAL(path string, segmentBytes int, logger *slog.Logger) (*walLog, error) {
	if err := checkSegments(path); err != nil {
		return nil, err
	}
	// Two wrappers go between raft-wal and its files, which it calls segments. usedSegments records which files must exist, and
	// segmentFS makes syncs cheaper. The meta store, which lists the segments, is made here, because a WAL that cannot be opened
	// does not close it. Then the directory would stay locked.
	// sealingFiler lets the log end a segment before it is full, by setting sealNextWrite.
	meta, sealNextWrite := &metadb.BoltMetaDB{}, new(atomic.Bool)
	segments := &usedSegments{VFS: segmentFS{walfs.New()}, used: map[string]struct{}{}}
	var w *wal.WAL
	// Complete a change to the next segment that a crash has interrupted.
	err := finishRotation(path, meta, logger)
	if err == nil {
		w, err = wal.Open(path, wal.WithLogger(telemetry.Logger(logger).Named("wal")), wal.WithMetaStore(meta),
			wal.WithSegmentFiler(sealingFiler{segment.NewFiler(path, segments), sealNextWrite}), wal.WithSegmentSize(segmentBytes))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open log %s: %w", path, err), meta.Close())
	}
	return &walLog{w, meta, path, sealNextWrite, segments}, nil
}

// checkSegments returns an error if the file that lists the segments is missing. Otherwise the WAL would delete them.
func checkSegments(path string) error {
	_, err := os.Stat(filepath.Join(path, metadb.FileName))
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	segments, err := filepath.Glob(filepath.Join(path, "*.wal"))
	if err == nil && len(segments) > 0 {
		err = fmt.Errorf("%w: %s is missing beside %d segments", damage.ErrLog, metadb.FileName, len(segments))
	}
	return err
}

// walLog is the log in raft-wal.
type walLog struct {
	*wal.WAL
	meta     *metadb.BoltMetaDB
	dir      string
	seal     *atomic.Bool // if set, the next write ends its segment; see [sealingFiler]
	segments *usedSegments
}

// Close closes the segments, then the meta store.
func (w *walLog) Close() error { return errors.Join(w.WAL.Close(), w.meta.Close()) }

// Close closes the log.
func (s *Stores) Close() error { return s.Log.Close() }
