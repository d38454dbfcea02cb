package backup

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/server/archive/bucket"
)

// The backup has bases, which are copies of the state, and log objects, which are ranges of the Raft entries after them.

// parallelRequests is how many objects are deleted or downloaded at the same time. There can be many: with one log object a
// second, six hours have 21,600.
const parallelRequests = 16

// Prune deletes the bases and log objects that the two newest bases do not need. If it finds a gap after the newest
// base, [Shipper.Run] writes a new one.
func (s *Shipper) Prune(ctx context.Context) error {
	if err := s.basesLock.acquire(ctx); err != nil {
		return err
	}
	defer s.basesLock.release()
	// The purpose of pruning is that deleted text leaves the bucket. If the upload of log objects is behind the newest base, a log
	// object with deleted text could still arrive after the listing below, and would stay. So first upload the log up to that base.
	for newest := s.Status().BaseIndex; s.progress.next() <= newest; {
		if err := s.logs.ship(ctx); err != nil {
			return fmt.Errorf("prune the backup: %w", err)
		}
	}
	// A survey lists the backup and updates the status. The second one makes the status show the deletions.
	l, err := s.survey(ctx)
	if unneeded := l.unneeded(); err == nil && !unneeded.empty() {
		if err = remove(ctx, s.cfg.Store, unneeded); err == nil {
			_, err = s.survey(ctx)
		}
	}
	if err != nil {
		return fmt.Errorf("prune the backup: %w", err)
	}
	return nil
}

// Discard deletes all bases and log objects in a cluster's folder. A cluster calls it when it takes over a folder whose backup
// has other entries than its own log (another history), because a restore must never mix two histories.
func Discard(ctx context.Context, store bucket.Store) error {
	l, err := list(ctx, store)
	if err == nil {
		err = remove(ctx, store, l)
	}
	if err != nil {
		return fmt.Errorf("discard the backup: %w", err)
	}
	return nil
}

// remove deletes the bases first. So an interruption leaves no base without its log objects.
func remove(ctx context.Context, store bucket.Store, l listing) error {
	err := inParallel(ctx, l.bases, func(ctx context.Context, b baseName) error { return store.Delete(ctx, b.key()) })
	if err != nil {
		return err
	}
	return inParallel(ctx, l.logs, func(ctx context.Context, o logName) error { return store.Delete(ctx, o.key()) })
}

// inParallel calls f with each item, and stops at the first error.
func inParallel[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)
	for _, item := range items {
		if running.Err() != nil {
			break
		}
		group.Go(func() error { return f(running, item) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
