package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/server/archive/bucket"
)

// Log is the Raft log of the leader. [applied.Log] implements it.
type Log interface {
	// Read calls f with the applied entries from first to last, or fails with [applied.ErrTrimmed].
	Read(first, last uint64, f func(applied.Entry) error) error
	// Keep asks the log to keep the entries from index on for a while.
	Keep(index uint64)
}

// State is the state machine of the leader. fsm.Machine implements it.
type State interface {
	// StateHash returns the index of the last applied entry, and the state hash after it.
	StateHash() (index, hash uint64)
	// WaitApplied returns nil when the entry at index is applied.
	WaitApplied(ctx context.Context, index uint64) error
	// Base writes a copy of the state as of the call, or a later one. It leaves out the events that are in the archive already.
	Base(ctx context.Context, w io.Writer, secure *bool) error
}

// Config contains the settings of a [Shipper]. Store, Log and State are required.
type Config struct {
	// Store is the cluster's folder.
	Store bucket.Store
	Log   Log
	State State
	// CheckFolder returns an error unless Store still shows the cluster's folder. The shipper calls it before it believes
	// that objects are missing, so it writes nothing into an empty mount point. nil: there is no such check.
	CheckFolder func(context.Context) error
	// Secure says whether every request to the node needs a credential. nil: not known.
	Secure *bool
	// Dir is the directory for the log object that is being uploaded. The file has no name. If Dir is empty, the
	// system's temporary directory is used.
	Dir string
	// Interval is the minimum time between two log objects. 0 means 1 s.
	Interval time.Duration
	// Logger gets the messages. If it is nil, they are dropped.
	Logger *slog.Logger
}

// Shipper uploads ("ships") the continuous backup during one term of a leader. The backup consists of bases, which are copies of
// the state, and log objects, which are ranges of Raft entries.
//
// Call [Shipper.Resume] until it succeeds, and then [Shipper.Run]. [Shipper.WriteBase], [Shipper.Prune] and [Shipper.Check] can
// be called while Run runs, and [Shipper.Status] and [Shipper.Retry] at any time.
type Shipper struct {
	cfg      Config
	progress *progress
	logs     *logShipper
	// basesLock is held while a base is written, and while the whole backup is listed or pruned.
	basesLock contextLock
	// readBase and readBaseAt cache the last base whose header was read, and its log time, so that each header is downloaded only
	// once. basesLock protects them.
	readBase    object
	readBaseAt  event.Time
	repairPause retryPause // the backoff of repairGaps, after a base could not be written
}

// New returns a shipper. It sends no request.
func New(cfg Config) *Shipper {
	if cfg.Interval == 0 {
		cfg.Interval = time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.CheckFolder == nil {
		cfg.CheckFolder = func(context.Context) error { return nil }
	}
	s := &Shipper{cfg: cfg, progress: newProgress(cfg.State), basesLock: newContextLock(), repairPause: newRetryPause(cfg.Interval)}
	s.logs = &logShipper{cfg: &s.cfg, progress: s.progress, lock: newContextLock(), rejectedPause: newRetryPause(cfg.Interval)}
	return s
}

// Run writes log objects until ctx ends. It writes a base if the bucket has none, or if the log objects after the
// newest base have a gap. It repeats what fails, and writes nothing while nothing is applied.
func (s *Shipper) Run(ctx context.Context) {
	var bases sync.WaitGroup
	bases.Go(func() { s.repairGaps(ctx) })
	defer bases.Wait()
	s.logs.run(ctx)
}

// Finish writes the entries that are not shipped yet, without waiting for the interval. Call it after Run has returned.
func (s *Shipper) Finish(ctx context.Context) error {
	if err := s.logs.finish(ctx); err != nil {
		return err
	}
	// Without a base that the log objects continue, a restore cannot use the entries that were just written. Whether there is such
	// a base is known only after the bucket was listed.
	if s.Status().Listed && s.progress.needsBase() {
		return errors.New("the backup needs a new base")
	}
	return nil
}

// Retry ends the pauses after failures. Call it when their cause may have been corrected.
func (s *Shipper) Retry() {
	s.logs.rejectedPause.end()
	s.repairPause.end()
}

// Status returns the progress. It does not wait.
func (s *Shipper) Status() Status { return s.progress.status() }

// recordAttempt stores the result of an attempt in *last, which is a field of the progress. It logs only changes between
// success and failure, because attempts are repeated often.
func recordAttempt(ctx context.Context, log *slog.Logger, p *progress, last *error, what string, err error) {
	if ctx.Err() != nil {
		return
	}
	p.mu.Lock()
	failed := *last != nil
	*last = err
	p.mu.Unlock()
	switch {
	case err != nil && !failed:
		log.Warn("the continuous backup cannot write "+what, "error", err)
	case err == nil && failed:
		log.Info("the continuous backup writes " + what + " again")
	}
}

// contextLock is a mutex whose waiters give up when their context ends.
type contextLock chan struct{}

func newContextLock() contextLock { return make(contextLock, 1) }

func (t contextLock) acquire(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t contextLock) tryAcquire() bool {
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

func (t contextLock) release() { <-t }
