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

// A base is a copy of the state, from which a restore begins. The shipper writes one when its caller asks for it, and
// whenever the log objects after the newest base have a gap.

// WriteBase writes a base, unless the two newest bases both contain the present state ([Status.Settled]).
func (s *Shipper) WriteBase(ctx context.Context) error {
	return s.writeBaseIf(ctx, func() bool { return !s.Status().Settled })
}

// freeRepairs is how many bases can close gaps in quick succession. After that, each one waits for maxPause. So a bucket
// that loses objects all the time does not get one base after the other.
const freeRepairs = 8

// repairGaps writes a base whenever the backup needs one, until ctx ends.
func (s *Shipper) repairGaps(ctx context.Context) {
	every := maxPause * s.cfg.Interval
	// allowed is the earliest time of the next repair. It works like a token bucket with freeRepairs tokens: each repair moves it
	// forward by one interval, and it lags behind the present by at most freeRepairs intervals.
	for allowed := (time.Time{}); ctx.Err() == nil; {
		needed := false
		err := s.writeBaseIf(ctx, func() bool { needed = s.progress.needsBase(); return needed })
		recordAttempt(ctx, s.cfg.Logger, s.progress, &s.progress.baseErr, "bases", err)
		s.repairPause.after(ctx, err)
		if err != nil {
			continue
		}
		if needed {
			allowed = latest(allowed, time.Now().Add(-freeRepairs*every)).Add(every)
		}
		select {
		case <-s.progress.gap:
			s.repairPause.until(ctx, allowed)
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
	// If the status already rests on a listing, it is enough to decide that no base is needed.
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
	l, err := s.survey(ctx)
	if err == nil && !slices.Contains(l.bases, name) {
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
	context.AfterFunc(ctx, func() { r.CloseWithError(ctx.Err()) }) // releases the state, even if the store hangs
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
