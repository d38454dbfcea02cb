package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/archive/bucket"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
)

// A pack is an object in the bucket with many ended runs. Beside it are files that are derived from it: Parquet tables and a
// search index. A pack is damaged if its object is missing or was changed. The leader has two jobs for such a pack:
//
//   - It moves the runs that can still be read to a new pack.
//   - It erases deleted runs, which means that their bytes leave the bucket. Normally a pack with deleted runs (a stale pack)
//     is replaced by a new one. But a damaged pack must stay, so the deleted runs in it are overwritten with zeros.
//
// The functions are methods of [session], which runs the leader's background jobs for the bucket.

// repairDamaged checks the packs that seem damaged. Their runs move to new packs if they can still be read.
func (s *session) repairDamaged(ctx context.Context) error {
	// A pack that cannot be read at the moment does not stop the loop. unread keeps the first such error for the end.
	var unread unreadPacks
	for _, id := range s.damagedPacks() {
		if err := unread.skip(s.repairPack(ctx, id)); err != nil {
			return err
		}
	}
	return unread.first
}

func (s *session) repairPack(ctx context.Context, id event.PackID) error {
	err := s.checkPack(ctx, id)
	switch {
	case errors.Is(err, event.ErrArchiveDamaged):
		return s.rewrite(ctx, id)
	case err == nil:
		s.logger.Info("a pack of the archive is intact again", "pack", packPath(id))
		s.clearDamaged(id)
		// The pack's tables may have been deleted. s.leftovers starts a round of maintenance, which compares the state with a
		// listing of the bucket and writes missing tables again.
		signal(s.leftovers)
	}
	return err
}

// checkPack compares a pack in the bucket with its checksum in the state. It also returns nil if the state has no such pack.
func (s *session) checkPack(ctx context.Context, id event.PackID) error {
	pack, err := s.State.Pack(id)
	if pack == nil {
		return err
	}
	content, err := s.reader.OpenPack(ctx, id)
	if err != nil {
		return err
	}
	defer content.Close()
	if err = fsm.CheckPack(*pack, content); err != nil && !errors.Is(err, event.ErrArchiveDamaged) {
		return s.reader.readError(ctx, id, err) // the download broke off
	}
	return err
}

// eraseInDamaged erases deleted runs in those of the stale packs that are damaged, and so cannot be rewritten. It does this
// only when such a pack is the last thing that delays an erasure. Until then, an operator has time to examine the object. It
// returns the packs that can still have deleted content. erased is the log index up to which the backup has no deleted content.
func (s *session) eraseInDamaged(ctx context.Context, stale []fsm.Pack, erased uint64) (left []fsm.Pack, first error) {
	a := s.State.Archive()
	for _, pack := range stale {
		// Erasable returns the log index up to which deleted content has left the archive. The first call takes this pack into
		// account, and the second assumes that no pack is stale (0). So if the first is lower, the pack delays an erasure.
		// RetiredAt is 0 while a pack still has runs.
		if pack.RetiredAt == 0 && s.isDamaged(pack.ID) && a.Erasable(erased, pack.StaleSince) < a.Erasable(erased, 0) {
			err := s.zeroDeletedRuns(ctx, &pack)
			if err == nil {
				continue
			}
			first = cmp.Or(first, fmt.Errorf("erase deleted runs in %s: %w", packPath(pack.ID), err))
		}
		left = append(left, pack)
	}
	return left, first
}

// zeroDeletedRuns overwrites those runs in a damaged pack with zeros that were deleted or have moved to another pack. It also
// deletes the files that are derived from the pack.
//
// The damaged runs keep their bytes and their position, and the state keeps the pack's original SHA-256. So the pack still fails
// its check, and nodes that have local copies of these runs do not drop them. An operator can also still put the original object
// back. Copying the damaged bytes to a new pack would lose both advantages, because the new pack would pass every check.
func (s *session) zeroDeletedRuns(ctx context.Context, pack *fsm.Pack) error {
	// needed has the parts of the object that must stay: those of the runs that still point to this pack.
	needed, err := s.State.PackBlocks(ctx, pack.ID)
	if err != nil {
		return err
	}
	if !s.awaitBackup(ctx) { // otherwise a restored cluster could need more of the pack than this one
		return errors.New("the backup is behind")
	}
	var found []byte // the object as it is in the bucket. Empty if it is missing or was not read
	// If the needed blocks fill the whole pack, there is nothing to overwrite, and the pack is not read. That matters for a pack
	// with a single run, which can be larger than the memory.
	if !fsm.FillPack(needed, *pack) {
		if found, err = bucket.Read(ctx, s.folder, packKey(pack.ID), 0, bucket.ToEnd); err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
	}
	if fsm.CheckPack(*pack, bytes.NewReader(found)) == nil {
		// Somebody has put the original object back. Wake the maintenance round, which replaces the pack in the usual way.
		signal(s.requested)
		return errors.New("the pack is intact again, and waits to be rewritten")
	}
	// Check that this node is still the leader, and the owner of the bucket's folder.
	if err := s.mayWrite(ctx); err != nil {
		return err
	}
	if blanked := fsm.BlankPack(found, needed); !bytes.Equal(blanked, found) {
		// Swap reads the object again. So it replaces neither one that was just put back, nor one that was misread.
		if err := s.folder.Swap(ctx, packKey(pack.ID), found, blanked); err != nil {
			return err
		}
		s.logger.Warn("deleted and moved runs were overwritten with zeros in a damaged pack", "pack", packPath(pack.ID))
	}
	return s.deleteDerived(ctx, pack)
}
