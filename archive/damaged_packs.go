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

// A pack is damaged if its object is missing or was changed. The leader then saves the runs that can still be read, and makes
// sure that deleted runs leave the damaged object too.

// repairDamaged checks the packs that seem damaged. Their runs move to new packs if they can still be read.
func (s *session) repairDamaged(ctx context.Context) error {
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
		signal(s.leftovers) // it may have lost its tables
	}
	return err
}

// checkPack compares a pack in the bucket with its checksum in the state.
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
// returns the packs that can still have deleted content.
func (s *session) eraseInDamaged(ctx context.Context, stale []fsm.Pack, erased uint64) (left []fsm.Pack, first error) {
	a := s.State.Archive()
	for _, pack := range stale {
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

// zeroDeletedRuns overwrites the runs that have left a damaged pack with zeros, and deletes the pack's tables.
//
// The damaged runs keep their bytes and their position, and the state keeps the pack's SHA-256. So nodes that still have
// these runs do not drop them, and an operator can still put the original object back. A new pack with the damaged bytes
// would pass every check, and would lose both.
func (s *session) zeroDeletedRuns(ctx context.Context, pack *fsm.Pack) error {
	needed, err := s.State.PackBlocks(ctx, pack.ID)
	if err != nil {
		return err
	}
	if !s.awaitBackup(ctx) { // otherwise a restored cluster could need more of the pack than this one
		return errors.New("the backup is behind")
	}
	var found []byte
	if !fsm.FillPack(needed, *pack) { // a pack with a single run can be larger than the memory
		if found, err = bucket.Read(ctx, s.folder, packKey(pack.ID), 0, bucket.ToEnd); err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
	}
	if fsm.CheckPack(*pack, bytes.NewReader(found)) == nil {
		signal(s.requested)
		return errors.New("the pack is intact again, and waits to be rewritten")
	}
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
