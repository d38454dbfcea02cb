package archive

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
)

// session is the time in which a leader writes to the cluster's folder in the bucket. It begins when the leader writes its token
// to the folder's owner object (bucket_owner.go). Then it runs all background jobs. It ends when the archive is switched off, or
// when the owner object has changed.
//
// "The setting" is the archive's replicated configuration, which an operator sends. Its SetAt is the log index of that command.
type session struct {
	*leader
	backup *backup.Shipper
	end    context.CancelFunc
	// writing is held from the upload of a pack (an object with ended runs) until its Parquet tables are written. It is also held
	// while the leader compares its state with a listing of the bucket. So that comparison never sees a half-written pack.
	writing contextLock

	// These channels wake background jobs early. Each has the capacity 1.
	requested  chan struct{} // starts a maintenance round: an operator has sent the setting
	leftovers  chan struct{} // starts one, too: a pack may be uploaded and not committed, or committed without tables
	retryAudit chan struct{} // ends the pause after a failed audit
}

func newSession(l *leader) *session {
	s := &session{
		leader: l, writing: newContextLock(),
		requested: make(chan struct{}, 1), leftovers: make(chan struct{}, 1), retryAudit: make(chan struct{}, 1),
	}
	s.backup = backup.New(backup.Config{
		Store: l.folder, CheckFolder: s.checkFolder, Log: l.Entries, State: l.State, Secure: l.Secure, Dir: l.Dir,
		Interval: l.ShipEvery, Logger: l.logger,
	})
	l.shipper.Store(s.backup)
	return s
}

// run returns when the session has ended and none of its requests is running. It reports whether the session has
// become the owner.
func (s *session) run(ctx context.Context) (owned bool) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, s.end = context.WithCancel(ctx)
	defer s.end()
	work.Go(func() {
		_ = s.await(ctx, func(now *fsm.ArchiveState) bool { return !now.Enabled }) // or the session has ended
		s.end()
	})
	setAt, ok := s.becomeOwner(ctx)
	if !ok {
		return false
	}
	work.Go(func() { s.backup.Run(ctx) })
	work.Go(func() { s.writeOrigin(ctx) }) // only after a restore: stores which cluster this one has come from
	work.Go(func() { s.packEndedRuns(ctx) })
	work.Go(func() { newRounds(s).run(ctx) })
	work.Go(func() { packIndexer{s}.run(ctx) })
	work.Go(func() { s.auditLosses(ctx) })
	s.stayOwner(ctx, setAt)
	return true
}

// becomeOwner claims the folder until it succeeds or ctx ends. It returns the index of the setting at that time.
func (s *session) becomeOwner(ctx context.Context) (setAt uint64, ok bool) {
	retry := s.backoff(maxCheckPause) // the longest pause, as a multiple of ShipEvery
	for ctx.Err() == nil {
		setAt = s.State.Archive().SetAt
		err := s.claim(ctx, s.backup)
		s.problems.record(ctx, jobOwner, err)
		// Record that the leader has acted on this setting, also if the attempt has failed: see [Archive.awaitOwnershipAttempt].
		s.settingApplied.Store(setAt)
		if err == nil {
			return setAt, true
		}
		s.awaitUntil(ctx, retry.After(err), func(now *fsm.ArchiveState) bool { return now.SetAt != setAt })
	}
	return 0, false
}

// checkOwnerEvery is how often a leader that ships its log reads the owner object, as a multiple of Config.ShipEvery. It
// also reads it before each pack and before it deletes.
const checkOwnerEvery = 10

// stayOwner checks the owner object after each change of the setting, and regularly while the cluster is not idle. It returns
// when the session must end. It also passes a new setting on to the session's jobs.
func (s *session) stayOwner(ctx context.Context, setAt uint64) {
	retry := bucket.Backoff{First: checkOwnerEvery * s.ShipEvery, Most: maxCheckPause * s.ShipEvery}
	var err error // of the last check
	for ctx.Err() == nil {
		s.awaitOwnerCheck(ctx, setAt, &retry, err)
		now := s.State.Archive()
		// An operator's permission to take the folder over (TakeOver) is used when a session begins. So it needs a new session.
		if !now.Enabled || now.TakeOver {
			return
		}
		err = s.checkOwner(ctx)
		if errors.Is(err, errNotOwner) || ctx.Err() != nil {
			return
		}
		s.problems.record(ctx, jobOwner, err)
		recovered, newSetting := err == nil && retry.Failing(), now.SetAt != setAt
		if recovered || newSetting {
			// The cause of the other jobs' failures may be gone, too. So end their pauses.
			signal(s.retryRound)
			signal(s.retryAudit)
			s.backup.Retry()
		}
		if newSetting {
			setAt = now.SetAt
			signal(s.requested)
			s.settingApplied.Store(setAt)
		}
	}
}

// awaitOwnerCheck returns when the next check of the owner object is due, or the setting has changed. lastErr is from the last check.
func (s *session) awaitOwnerCheck(ctx context.Context, setAt uint64, retry *bucket.Backoff, lastErr error) {
	changed := func(now *fsm.ArchiveState) bool { return now.SetAt != setAt }
	applied, next := s.State.Applied(), time.Now().Add(checkOwnerEvery*s.ShipEvery)
	// retry learns of each result. But its growing pause applies only if the bucket has rejected the request.
	afterBackoff := retry.After(lastErr)
	if bucket.Refused(lastErr) {
		next = afterBackoff
	}
	s.awaitUntil(ctx, next, changed)
	// An idle cluster sends no requests. So after a successful check, also wait for a new entry or a new setting.
	if lastErr == nil {
		s.awaitUntil(ctx, time.Time{}, func(now *fsm.ArchiveState) bool { return changed(now) || s.State.Applied() != applied })
	}
}

// checkFolder returns nil if the owner object still has this leader's token. If it has not, the session ends.
func (s *session) checkFolder(ctx context.Context) error {
	err := s.checkOwner(ctx)
	if errors.Is(err, errNotOwner) {
		s.end()
	}
	return err
}

// mayWrite returns nil if this node is still the owner and the leader.
func (s *session) mayWrite(ctx context.Context) error {
	if err := s.checkFolder(ctx); err != nil {
		return err
	}
	// If the bucket had locked the owner object, this leader could not write its token yet. Try that again.
	if err := s.replaceLockedOwner(ctx); err != nil {
		return err
	}
	return s.confirmTerm(ctx)
}
