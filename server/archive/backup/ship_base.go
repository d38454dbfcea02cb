package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/fsm/stored"
)

// The continuous backup has bases and log objects. A base is a copy of the state, from which a restore begins. A log object has
// a range of Raft entries, which the restore then applies. The [Shipper] uploads both. It writes a base when its caller asks for
// one, and whenever the log objects after the newest base have a gap, because a restore cannot get past a gap.

// WriteBase writes a base, unless the two newest bases both contain the present state ([Status.Settled]).
func (s *Shipper) WriteBase(ctx context.Context) error {
	return s.writeBaseIf(ctx, func() bool { return !s.Status().Settled })
}

// repairBurst is how many bases can close gaps in quick succession. After that, there is one in maxPause (60) intervals of the
// backup, which is a minute by default. So a bucket that loses objects all the time does not get one base after the other.
const repairBurst = 8

// repairGaps writes a base whenever the backup needs one, until ctx ends.
func (s *Shipper) repairGaps(ctx context.Context) {
	timePerRepair := maxPause * s.cfg.Interval
	// nextAllowed is the earliest time of the next repair. It works like a token bucket with repairBurst tokens: each repair
	// moves it forward by timePerRepair, and it lags behind the present by at most repairBurst times that.
	for nextAllowed := (time.Time{}); ctx.Err() == nil; {
		needed := false
		err := s.writeBaseIf(ctx, func() bool { needed = s.progress.needsBase(); return needed })
		recordAttempt(ctx, s.cfg.Logger, s.progress, &s.progress.baseErr, "bases", err)
		s.repairPause.after(ctx, err) // backs off if the attempt has failed
		if err != nil {
			continue
		}
		if needed {
			nextAllowed = latest(nextAllowed, time.Now().Add(-repairBurst*timePerRepair)).Add(timePerRepair)
		}
		select {
		case <-s.progress.gap: // there may be a new gap
			s.repairPause.until(ctx, nextAllowed)
		case <-ctx.Done():
		}
	}
}

// writeBaseIf writes a base if wanted returns true. Before it writes, it lists the backup (a survey) and asks wanted again: an
// earlier upload that returned an error can have arrived all the same. The new base counts only when a second listing shows it.
func (s *Shipper) writeBaseIf(ctx context.Context, wanted func() bool) error {
	if err := s.basesLock.acquire(ctx); err != nil {
		return err
	}
	defer s.basesLock.release()
	// wanted looks at what the shipper knows of the backup. If it has listed the backup before, a "no" needs no new listing.
	if s.Status().Listed && !wanted() {
		return nil
	}
	if _, err := s.survey(ctx); err != nil || !wanted() {
		return err
	}
	name, err := s.uploadBase(ctx)
	if err != nil {
		return fmt.Errorf("write a base: %w", err)
	}
	listing, err := s.survey(ctx)
	if err == nil && !slices.Contains(listing.bases, name) {
		return fmt.Errorf("the bucket has accepted %s/%s, but does not list it", s.cfg.Store, name.key())
	}
	return err
}

// uploadBase sends the state to the bucket while it reads it. So a base needs no disk space.
func (s *Shipper) uploadBase(ctx context.Context) (baseName, error) {
	began := time.Now()
	var export sync.WaitGroup
	defer export.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { r.CloseWithError(ctx.Err()) }) // ends the export, even if the store hangs
	export.Go(func() { w.CloseWithError(s.cfg.State.Base(ctx, w, s.cfg.Secure)) })

	// The key contains the index of the base, which only the header of the stream tells. So read the header first, and keep its
	// bytes for the upload.
	var header bytes.Buffer
	info, err := stored.ReadBackupInfo(io.TeeReader(r, &header))
	if err != nil {
		return baseName{}, err
	}
	name := s.progress.nameBase(info.Index)
	if err := s.cfg.Store.Put(ctx, name.key(), io.MultiReader(&header, r)); err != nil {
		return name, err
	}
	s.cfg.Logger.Info("base written", "index", info.Index, "took", time.Since(began).Round(time.Millisecond))
	return name, nil
}
