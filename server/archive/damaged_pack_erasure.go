package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A pack is an object in the bucket with many ended runs. When one of them is deleted, the pack is "stale", and the leader replaces
// it. But suppose that a pack has the runs A and B, A is deleted, and the bytes of B are damaged. B cannot move to a new pack, so
// this pack must stay. The leader then overwrites A with zeros.
//
// B keeps its bytes and its position, and the state keeps the pack's original SHA-256. So the pack still fails its check, and nodes
// that have a local copy of B do not drop it. An operator can also still put the original object back. A new pack with the damaged
// bytes would lose both advantages, because it would pass every check.

// eraseInDamaged erases deleted runs in those of the stale packs that are damaged. It returns the packs that can still have deleted
// content. erased is the log index up to which the backup has no deleted content.
func (s *session) eraseInDamaged(ctx context.Context, stale []fsm.Pack, erased uint64) (left []fsm.Pack, first error) {
	a := s.State.Archive()
	for _, pack := range stale {
		// Give an operator time to examine the object, until the pack is the last thing that delays an erasure.
		hasRuns := pack.RetiredAt == 0
		if hasRuns && s.isDamaged(pack.ID) && delaysErasure(a, &pack, erased) {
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

// delaysErasure reports whether more deletions would have left the archive if the pack were not stale.
func delaysErasure(a *fsm.ArchiveState, pack *fsm.Pack, erased uint64) bool {
	// Erasable returns the log index up to which deletions have left the archive, given the time since which a pack is stale.
	const noStalePack = 0
	return a.Erasable(erased, pack.StaleSince) < a.Erasable(erased, noStalePack)
}

// zeroDeletedRuns overwrites those runs in a damaged pack with zeros that were deleted or have moved to another pack. It also
// deletes the files that are derived from the pack: its Parquet tables and its search index.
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
