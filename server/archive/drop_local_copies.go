package archive

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
)

// A node drops its own copies of archived runs only after it has downloaded their pack and found it intact. A pack is an object
// in the bucket with many ended runs. If it is damaged, the copies stay.

// checkDamagedEvery is how long a node waits before it checks a damaged pack again. The wait ends earlier if a pack is added, or
// if an operator sends the archive's setting.
const checkDamagedEvery = 10 * time.Minute

// dropLocalCopies removes this node's copies of archived runs when they are old enough, until ctx ends. The state machine
// checks each pack first.
func (n *node) dropLocalCopies(ctx context.Context) {
	retry := n.backoff(maxPackPause)
	for n.await(ctx, dropsLocalCopies) == nil {
		before := n.State.Archive()
		damaged, next, err := n.dropDue(ctx)
		if err != nil && !retry.Failing() && ctx.Err() == nil {
			n.logger.Warn("the local copies of archived runs cannot be dropped yet", "error", err)
		}
		// The next attempt is at the earliest of three times: the retry after an error, when more copies are old enough, and the
		// next check of a damaged pack. Zero means never. next is a time of the node's wall clock, so it is converted.
		again := retry.After(err)
		if !next.IsZero() {
			again = earliest(again, time.Now().Add(next.Sub(n.Now())))
		}
		for _, id := range damaged {
			n.reader.reportDamaged(id)
			again = earliest(again, time.Now().Add(checkDamagedEvery))
		}
		// Always pause briefly, so that the number of checks does not grow with the number of appends.
		sleep.For(ctx, checkEvery)
		// Also try again when an operator sends the archive's setting (SetAt), and when packs were added or replaced.
		n.awaitUntil(ctx, again, func(s *fsm.ArchiveState) bool {
			return s.SetAt != before.SetAt || s.Bytes != before.Bytes || s.RetiredPacks != before.RetiredPacks
		})
	}
}

// dropDue drops the copies that are old enough. It returns the damaged packs, and when more copies are due.
func (n *node) dropDue(ctx context.Context) (damaged []command.PackID, next time.Time, err error) {
	now := n.Now()
	if damaged, err = n.State.DropLocalCopies(ctx, now); err == nil {
		next, err = n.State.NextDrop(ctx, now)
	}
	return damaged, next, err
}

// dropsLocalCopies reports whether nodes drop their copies.
func dropsLocalCopies(s *fsm.ArchiveState) bool {
	return s.Enabled && s.KeepLocalMs != event.KeepLocalForever && s.Packs > 0
}
