package archive

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// A leader uploads ("ships") its new Raft entries to the backup once a second, and the next leader continues there. If the whole
// cluster stops, there is no next leader. So each leader ships the rest of its entries after its term. That is safe even if
// another leader has begun: the entries are committed, and the objects of the backup may overlap.

// finishWithin limits each wait for the bucket at the end of a term.
const finishWithin = 3 * time.Second

var errNoClaim = errors.New("this leader has not become the owner of the cluster's folder")

// FinishBackup ships the last entries of a node that was the leader at [Archive.Close]. Call it when no entry is applied any
// more, and the log and the state can still be read.
func (a *Archive) FinishBackup() {
	// a.interrupted is the leader whose term Close has ended, or nil.
	if l := a.interrupted.Swap(nil); l != nil {
		l.finishBackup()
	}
}

// awaitOwnershipAttempt delays the close of a leader that has just been elected, until it has tried to become the owner of the cluster's
// folder. Only the owner can ship its last entries. The attempt is over when settingApplied has reached SetAt, the log index of
// the archive's current setting.
func (a *Archive) awaitOwnershipAttempt() {
	l := a.leader.Load()
	if l == nil || !a.State.Archive().Enabled {
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, finishWithin)
	defer cancel()
	for a.leader.Load() == l && l.settingApplied.Load() < a.State.Archive().SetAt && ctx.Err() == nil {
		sleep.For(ctx, checkEvery/10)
	}
}

// finishBackup ships the entries that the backup lacks after [leader.run] has returned.
func (l *leader) finishBackup() {
	if l.Store == nil || !l.State.Archive().Enabled {
		return
	}
	if err := l.shipRest(); err != nil {
		l.logger.Warn("the continuous backup lacks the last writes until the next leader ships them", "error", err)
	}
}

func (l *leader) shipRest() error {
	if l.lastBackup == nil {
		return errNoClaim
	}
	if l.lastBackup.Status().Lag == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), finishWithin)
	defer cancel()
	// Check that this cluster still owns the folder, because an idle leader may not have checked that for hours. The folder's owner
	// object has a token of the leader that has written it last. A token that the state does not know is that of another cluster, or
	// of a later leader, which ships these entries itself.
	found, err := readOwner(ctx, l.folder)
	switch {
	case err != nil:
		return err
	case found == nil:
		return errNotOwner
	case !l.State.Archive().Knows(tokenIn(found)):
		return nil
	}
	return l.lastBackup.Finish(ctx)
}
