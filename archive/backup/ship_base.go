package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/runlog/runlog/archive/bucket"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/sleep"
)

// WriteBase writes a base, unless [Status.Settled] is true.
func (s *Shipper) WriteBase(ctx context.Context) error {
	return s.writeBaseIf(ctx, func() bool { return !s.Status().Settled })
}

// mostBasePause is the longest pause after a failed base, in intervals. Each attempt reads the beginning of the state.
const mostBasePause = 8

// mendGaps writes a base whenever the backup needs one, until ctx ends.
func (s *Shipper) mendGaps(ctx context.Context) {
	for pause := time.Duration(1); ctx.Err() == nil; {
		err := s.writeBaseIf(ctx, s.progress.needsBase)
		report(ctx, s.cfg.Logger, s.progress, &s.progress.baseErr, "bases", err)
		if err != nil {
			sleep.For(ctx, pause*s.cfg.Interval)
			pause = min(2*pause, mostBasePause)
			continue
		}
		pause = 1
		select {
		case <-s.progress.gap:
		case <-ctx.Done():
		}
	}
}

// writeBaseIf writes a base if it is wanted after the bucket has been listed.
func (s *Shipper) writeBaseIf(ctx context.Context, wanted func() bool) error {
	if err := s.basesTurn.take(ctx); err != nil {
		return err
	}
	defer s.basesTurn.release()
	if !s.Status().Listed {
		if _, err := s.survey(ctx); err != nil {
			return err
		}
	}
	if !wanted() {
		return nil
	}
	if err := s.uploadBase(ctx); err != nil {
		return fmt.Errorf("write a base: %w", err)
	}
	return nil
}

// uploadBase sends the state to the bucket while it reads it. So a base needs no disk space.
func (s *Shipper) uploadBase(ctx context.Context) error {
	began := time.Now()
	var export sync.WaitGroup
	defer export.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { r.CloseWithError(ctx.Err()) }) // releases the state, even if the store hangs
	export.Go(func() { w.CloseWithError(s.cfg.State.Base(ctx, w, s.cfg.Secure)) })

	var header bytes.Buffer
	info, err := stored.ReadBackupInfo(io.TeeReader(r, &header))
	if err != nil {
		return err
	}
	name := s.progress.nameBase(info.Index)
	if err := s.cfg.Store.Put(ctx, name.key(), io.MultiReader(&header, r)); err != nil {
		return err
	}
	s.progress.noteBase(name, event.Time(info.LogTime), began)
	s.cfg.Logger.Info("base written", "index", info.Index, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// survey lists the whole backup and updates the progress. The caller holds basesTurn.
func (s *Shipper) survey(ctx context.Context) (listing, error) {
	next := s.progress.next()
	l, err := list(ctx, s.cfg.Store)
	if err != nil {
		return l, err
	}
	var newest stored.BackupInfo
	if len(l.bases) > 0 {
		if newest, err = baseInfo(ctx, s.cfg.Store, l.bases[len(l.bases)-1]); err != nil {
			return l, err
		}
	}
	s.progress.noteListing(l, event.Time(newest.LogTime), next)
	return l, nil
}

// baseInfo reads the header of a base. It returns the zero value if the base is missing or its header is damaged.
func baseInfo(ctx context.Context, store bucket.Store, name baseName) (stored.BackupInfo, error) {
	var info stored.BackupInfo
	r, err := store.Get(ctx, name.key(), 0, bucket.ToEnd)
	if err == nil {
		defer r.Close()
		info, err = stored.ReadBackupInfo(r)
	}
	if absent(err) || errors.Is(err, stored.ErrDamaged) || err == nil && info.Index != name.index {
		return stored.BackupInfo{}, nil
	}
	return info, err
}

// absent reports whether the store works, but does not have the requested bytes.
func absent(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrTooShort)
}
