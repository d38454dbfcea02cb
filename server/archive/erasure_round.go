package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
)

// This file erases deleted content from the bucket at once, for `runlog erase --wait`. Such content can be in packs, which are
// objects with many ended runs. It can also be in the backup: in its bases (copies of the state), and its log objects (Raft entries).
//
// The work consists of the steps of a regular maintenance round. The flags of [rounds] say which of them are due.

// eraseNow returns the index up to which the deletions have left the bucket. Under load there are always newer deletions. So the
// state cannot say when the work is done, and eraseNow checks this itself.
func (r *rounds) eraseNow(ctx context.Context) (uint64, error) {
	index, began := r.State.Applied(), time.Now()
	// 1. Delete the objects that the state does not know. This also waits for a pack that is being written, which can contain a run
	// that was deleted meanwhile.
	if err := r.compareListing(ctx); err != nil {
		return 0, err
	}
	deletedUpTo := r.State.LogTime()

	// 2. Write new packs for those that have deleted runs.
	r.rewrite = true
	if err := r.rewriteStale(ctx); err != nil {
		return 0, err
	}

	// 3. Replace the backup, after which the old packs are due for step 5.
	r.erase = true
	if err := r.replaceBackup(ctx); err != nil {
		return 0, err
	}

	// 4. Drop the unfinished uploads from before began, which a killed leader can have left. None of them is this leader's, because
	// the steps above have waited for those.
	if err := r.mayWrite(ctx); err != nil {
		return 0, err
	}
	r.dropUnfinished(ctx, began)

	// 5. Delete the old packs, which the backup does not need any more.
	if err := stepIfDue(ctx, &r.erase, r.eraseOld); err != nil {
		return 0, err
	}
	return index, r.checkPacks(ctx, deletedUpTo)
}

// maxBases is how many bases one attempt of eraseNow writes. Two are enough, unless the log objects are behind.
const maxBases = 3

// replaceBackup writes bases and deletes old objects, until the backup has nothing from before the present state.
func (r *rounds) replaceBackup(ctx context.Context) error {
	// Status().Erased is the index up to which no object of the backup has deleted content. The backup keeps its two newest bases,
	// so it takes two new ones until the old content can be pruned.
	for index, bases := r.State.Applied(), 0; r.backup.Status().Erased < index; bases++ {
		if bases == maxBases {
			return errors.New("the continuous backup is behind, so its old objects cannot be deleted yet")
		}
		if err := r.writeBase(ctx); err != nil {
			return err
		}
		if err := r.backup.Prune(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkPacks returns an error if one of the cluster's own packs can have content that was deleted up to a log time. Packs that a
// restore has inherited from an earlier cluster do not count.
func (s *session) checkPacks(ctx context.Context, deletedUpTo event.Time) error {
	if oldest, pending := s.State.Archive().OldestErasure(); !pending || oldest > deletedUpTo {
		// No deletion up to that time is pending. The check below could only give a false alarm: a damaged pack stays stale after its
		// deleted runs were erased in place.
		return nil
	}
	return s.State.EachPack(ctx, func(pack fsm.Pack) error {
		// StaleSince is when the first of the pack's runs was deleted or changed. 0: none was.
		if pack.StaleSince != 0 && pack.StaleSince <= deletedUpTo && !s.inherited(&pack) {
			return fmt.Errorf("%s can still have deleted content", packPath(pack.ID))
		}
		return nil
	})
}
