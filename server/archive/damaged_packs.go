package archive

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
)

// A pack is an object in the bucket with many ended runs. It is damaged if the object is missing or was changed. This file has the
// leader's repair of such packs: the runs that can still be read move to a new pack. damaged_pack_erasure.go handles deleted runs.

// repairDamaged checks and repairs the packs that seem damaged.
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

func (s *session) repairPack(ctx context.Context, id command.PackID) error {
	err := s.checkPack(ctx, id)
	switch {
	case errors.Is(err, event.ErrArchiveDamaged):
		return s.rewrite(ctx, id)
	case err == nil:
		s.logger.Info("a pack of the archive is intact again", "pack", packPath(id))
		s.clearDamaged(id)
		// The pack's Parquet tables may have been deleted. Wake the maintenance round, which writes missing tables again.
		signal(s.leftovers)
	}
	return err
}

// checkPack compares a pack in the bucket with its checksum in the state. It also returns nil if the state has no such pack.
func (s *session) checkPack(ctx context.Context, id command.PackID) error {
	pack, err := s.State.Pack(id)
	if pack == nil { // the read has failed, or the state has no such pack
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
