package archive

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
)

// An audit lists the backup and the packs (objects with the events of ended runs), to find objects that the bucket has lost.
// It changes nothing in the bucket: the backup and the leader's periodic maintenance round repair what it finds. The leader
// audits during its session, which is the time in which it owns the cluster's folder in the bucket.
//
// A request for a listing costs as much money as a write. So the leader pauses after each audit, and the pause grows with the
// number of listed objects.

const (
	// These times are multiples of Config.ShipEvery, which is 1 s by default. auditPause is the pause for each page of a
	// listing. idleAuditEvery is the time between two audits of a cluster that gets neither writes nor status requests.
	auditPause     = 5
	idleAuditEvery = 900
	// The number of pages in an audit is estimated: shortListings pages (for the log objects, the bases and the packs), and
	// one more for each pageObjects objects.
	shortListings = 3
	pageObjects   = 1000
	// auditWithin is how long a status request waits for an audit that it has caused.
	auditWithin = time.Second
)

// auditLosses audits the folder until ctx ends.
func (s *session) auditLosses(ctx context.Context) {
	retry := s.backoff(maxMaintenancePause)
	sleep.For(ctx, auditPause*shortListings*s.ShipEvery) // the session begins with listings of its own
	// applied is the log index at the start of the last audit. An entry after that index is a reason for the next audit.
	for applied := uint64(0); ; {
		done := s.awaitAudit(ctx, applied)
		if ctx.Err() != nil {
			done()
			return
		}
		applied = s.State.Applied()
		listed, err := s.audit(ctx)
		s.problems.record(ctx, jobAudit, err)
		done()
		if retryAt := retry.After(err); err != nil {
			pause(ctx, retryAt, s.retryAudit)
			applied = 0 // with 0, awaitAudit returns at once, so the retry needs no new entry
		} else {
			sleep.For(ctx, time.Duration(auditPause*(shortListings+listed/pageObjects))*s.ShipEvery)
		}
	}
}

// awaitAudit waits for a reason to audit: an entry after the index applied, a status request, or the end of
// idleAuditEvery. The caller calls done after the audit.
func (s *session) awaitAudit(ctx context.Context, applied uint64) (done func()) {
	var entryWatcher sync.WaitGroup
	defer entryWatcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, idleAuditEvery*s.ShipEvery)
	defer cancel()
	entryWatcher.Go(func() {
		if s.State.WaitApplied(ctx, applied+1) == nil {
			cancel()
		}
	})
	select {
	case finished := <-s.auditWanted:
		return func() { close(finished) }
	case <-ctx.Done():
		return func() {}
	}
}

// refreshAudit is called for a status request. It starts an audit if the audit loop is waiting for a reason, and then waits a
// short time for the result. While an audit runs, and during the pause after it, refreshAudit does nothing.
func (l *leader) refreshAudit(ctx context.Context) {
	done := make(chan struct{})
	select {
	case l.auditWanted <- done:
	default:
		return
	}
	ctx, cancel := context.WithTimeout(ctx, auditWithin)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// audit checks the backup, and marks lost packs as damaged. It returns the number of objects that it has listed.
func (s *session) audit(ctx context.Context) (listed int, err error) {
	listed, backupErr := s.backup.Check(ctx)
	if errors.Is(backupErr, errNotOwner) {
		return 0, backupErr
	}
	packs, err := s.auditPacks(ctx)
	if backupErr != nil {
		err = backupErr
	}
	return listed + packs, err
}

// auditPacks marks the cluster's own packs as damaged if a listing lacks them. It reads the state before the listing,
// because a pack is uploaded before it is committed.
func (s *session) auditPacks(ctx context.Context) (listed int, err error) {
	missing := make(map[string]command.PackID)
	sizes := make(map[string]int64)
	err = s.State.EachPack(ctx, func(pack fsm.Pack) error {
		// Expect only the packs that still have runs (RetiredAt is 0), and that this cluster has written itself. An inherited
		// pack is in the folder of the cluster from which this one was restored, so this listing cannot show it.
		if pack.RetiredAt == 0 && !s.inherited(&pack) && !s.isDamaged(pack.ID) {
			key := packKey(pack.ID)
			missing[key], sizes[key] = pack.ID, int64(pack.Size)
		}
		return nil
	})
	if err != nil || len(missing) == 0 {
		return 0, err
	}
	objects, err := s.folder.List(ctx, packFolder)
	if err != nil {
		return 0, err
	}
	// A pack that is listed with a wrong size stays missing.
	for _, o := range objects {
		if sizes[o.Key] == o.Size {
			delete(missing, o.Key)
		}
	}
	if len(missing) == 0 {
		return len(objects), nil
	}
	if err := s.checkFolder(ctx); err != nil { // an empty listing of the wrong location must not look like damage
		return 0, err
	}
	for _, id := range missing {
		if pack, _ := s.State.Pack(id); pack != nil && pack.RetiredAt == 0 { // it may have been replaced during the listing
			s.markDamaged(id)
		}
	}
	return len(objects), nil
}
