package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/tempfile"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/server/archive/bucket"
)

// logShipper uploads ("ships") the log objects of the continuous backup. Each object has the Raft entries that were applied
// since the previous one.
//
// It reads the entries from the Raft log, so appends do no work for it. It builds each object in a file, so its memory
// does not depend on the load or on the length of an outage.
type logShipper struct {
	cfg           *Config
	progress      *progress  // how far the backup in the bucket reaches
	rejectedPause retryPause // the backoff while the bucket rejects uploads

	lock      contextLock // protects the fields below
	encoder   *logEncoder
	pending   *pendingLog // nil: none
	notBefore time.Time   // of the next upload
}

// pendingLog is a log object that is not uploaded yet. It is kept after a failure, so that an outage costs no CPU time.
type pendingLog struct {
	name     logName
	file     *os.File
	size     int64
	newestAt time.Time // when it was built. At that time, it reached up to the newest applied entry
}

// run ships until ctx ends or the state is closed.
func (s *logShipper) run(ctx context.Context) {
	for s.cfg.State.WaitApplied(ctx, s.progress.next()) == nil && ctx.Err() == nil {
		s.progress.recordApplied()
		err := s.ship(ctx)
		recordAttempt(ctx, s.cfg.Logger, s.progress, &s.progress.logErr, "log objects", err)
		// A rejection, such as a missing permission, lasts until an operator acts, so the pauses grow. A success resets them.
		// Other failures get no extra pause, and ship repeats them once in each interval.
		if err == nil || bucket.Refused(err) {
			s.rejectedPause.after(ctx, err)
		}
	}
	// Take the lock without a context, because ctx may have ended.
	s.lock <- struct{}{}
	defer s.lock.release()
	s.dropPending()
}

// finish makes a last attempt at once. Nothing else runs any more.
func (s *logShipper) finish(ctx context.Context) error {
	defer s.dropPending()
	s.notBefore = time.Time{}
	return s.ship(ctx)
}

// ship writes one log object, if there are new entries. It first waits for the interval after the last attempt.
func (s *logShipper) ship(ctx context.Context) error {
	if err := s.lock.acquire(ctx); err != nil {
		return err
	}
	defer s.lock.release()
	// Raft trims its log. Ask it to keep the entries that are not in a log object yet.
	if s.pending == nil {
		s.cfg.Log.Keep(s.progress.next())
	}
	if err := sleep.For(ctx, time.Until(s.notBefore)); err != nil {
		return err
	}
	if s.pending == nil {
		s.notBefore = time.Now().Add(s.cfg.Interval) // so that a failure of prepare is not repeated at once
		if err := s.prepare(); err != nil || s.pending == nil {
			return err
		}
	}
	p := s.pending
	s.notBefore = time.Now().Add(s.cfg.Interval)
	// The previous object is checked before and after the upload. The first check avoids a write to the wrong location, such as an
	// empty mount point. The second one keeps the status from counting the new object as backed up if there is a gap before it.
	if err := s.checkEnd(ctx); err != nil {
		return err
	}
	if err := s.cfg.Store.Put(ctx, p.name.key(), io.NewSectionReader(p.file, 0, p.size)); err != nil {
		return err
	}
	if err := s.checkEnd(ctx); err != nil {
		return err
	}
	s.progress.recordLog(object{p.name.key(), p.size, p.name.last}, p.newestAt)
	s.dropPending()
	return nil
}

// checkEnd returns an error if the bucket no longer has the object at the end of the backup. If the bucket does not respond
// quickly, it returns nil: a bucket that only accepts writes must get them, and the next listing of the backup reports the
// failure.
func (s *logShipper) checkEnd(ctx context.Context) error {
	end := s.progress.lastObject()
	if end.key == "" {
		return nil
	}
	reading, cancel := context.WithTimeout(ctx, s.cfg.Interval/2)
	defer cancel()
	if _, err := bucket.Read(reading, s.cfg.Store, end.key, end.size-1, 1); !absent(err) {
		return nil
	}
	// The object is gone. If the whole folder is gone, keep the object as the end, so that each later upload fails in the same
	// way. If only the object is lost, forget it: uploads then continue, and a new base (a copy of the state) closes the gap.
	s.progress.recordLoss()
	if err := s.cfg.CheckFolder(ctx); err != nil {
		return err
	}
	s.progress.forget(end)
	return fmt.Errorf("%w: %s/%s is missing or was changed", event.ErrArchiveDamaged, s.cfg.Store, end.key)
}

// prepare makes the entries that are not shipped yet the pending object.
func (s *logShipper) prepare() error {
	now, h := time.Now(), logHeader{first: s.progress.next(), secure: s.cfg.Secure}
	// The object ends at the last applied entry, and has the state hash at that entry. Without new entries, there is nothing to
	// do.
	if h.last, h.hash = s.cfg.State.StateHash(); h.last < h.first {
		return nil
	}
	file, err := tempfile.File(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("build a log object: %w", err)
	}
	if s.encoder == nil {
		s.encoder = newLogEncoder()
	}
	size, err := s.encoder.encode(file, h, s.cfg.Log)
	switch {
	case errors.Is(err, applied.ErrTrimmed):
		s.cfg.Logger.Warn("the Raft log no longer has entries that the continuous backup lacks; a new base follows", "index", h.first)
		s.progress.continueAfter(h.last)
		return file.Close()
	case err != nil:
		return errors.Join(fmt.Errorf("build a log object: %w", err), file.Close())
	}
	s.pending = &pendingLog{name: logName{h.first, h.last}, file: file, size: size, newestAt: now}
	s.cfg.Log.Keep(h.last + 1)
	return nil
}

func (s *logShipper) dropPending() {
	if s.pending != nil {
		s.pending.file.Close() // nobody needs its content
		s.pending = nil
	}
}
