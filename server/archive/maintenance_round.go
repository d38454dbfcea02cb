package archive

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
)

// The archive is a bucket. It has packs, which are objects with the events of many ended runs, and the continuous backup. In the
// backup, a base is a copy of the state, and a log object is a range of Raft entries. The backup keeps its two newest bases.
//
// A maintenance round is the leader's periodic work on the bucket. It compares a listing with the state, repairs damaged packs,
// rewrites the packs that have deleted runs, writes a base, and deletes what is no longer needed.
//
// A deletion needs two rounds to leave the bucket. The first one rewrites the pack and writes a base without the content. The
// second one writes another base, and deletes the old pack, the old base and the log objects between them.
//
// A pack is stale if one of its runs was deleted or changed (StaleSince), and retired once all its runs have left it (RetiredAt,
// a log index). It is inherited if it is in the folder of the cluster from which this one was restored. Its tables and indexes
// are further objects that are computed from it. An erasure is the removal of deleted content from the bucket.

const (
	// overdueRounds is the number of rounds after which a deletion is overdue. This happens after the archive was off or
	// broken. A round then writes two bases, so that it removes the content alone.
	overdueRounds = 2
	// abandonedAfter is the age of an unfinished upload after which no leader can still work on it.
	abandonedAfter = time.Hour
	// maxForgotten is the maximum number of packs in one command.
	maxForgotten = 1000
)

// rounds does the maintenance rounds of a [session], which is the time in which one leader writes to the bucket. Its flags say
// which steps are due. A step that fails keeps its flag.
type rounds struct {
	*session
	next      time.Time // of the next round
	scheduled bool      // plan has adjusted next to the age of the newest base, which it does once

	// The steps that are due: compareListing, repairDamaged, rewriteStale, writeBase and eraseOld.
	compare, repair, rewrite, base, erase bool
	secondBaseAllowed                     bool // this round may still write a second base, if a deletion is overdue

	stale []command.PackID // packs that this round must still rewrite
}

func newRounds(s *session) *rounds { return &rounds{session: s, next: time.Now().Add(s.RoundEvery)} }

// run does a round every Config.RoundEvery, until ctx ends. At the beginning and when an operator sends the setting, it does
// all steps except the base.
func (r *rounds) run(ctx context.Context) {
	retry := r.backoff(maxMaintenancePause)
	r.wantAll()
	for ctx.Err() == nil {
		if reached(r.next) {
			r.wantAll()
			r.base, r.secondBaseAllowed, r.next = true, true, time.Now().Add(r.RoundEvery)
		}
		err := r.work(ctx)
		r.problems.record(ctx, jobRound, err)
		if retryAt := retry.After(err); err != nil {
			// A signal on retryRound ends the pause early.
			pause(ctx, retryAt, r.retryRound)
		}
		// After an error, or if plan has asked for a second base, the loop works again without waiting. But only wait turns signals
		// into flags. So it is also called if a signal is there, and then returns at once.
		if (err == nil && !r.base) || r.signalled() {
			r.wait(ctx)
		}
	}
}

func (r *rounds) wantAll() { r.compare, r.repair, r.rewrite, r.erase = true, true, true, true }

// wait waits for new work.
func (r *rounds) wait(ctx context.Context) {
	timer := time.NewTimer(time.Until(r.next))
	defer timer.Stop()
	select {
	case <-r.requested:
		// An operator has sent the archive's setting.
		r.wantAll()
	case <-r.leftovers:
		// The writing of a pack has failed halfway, or a pack lacks its tables.
		r.compare = true
	case <-r.newDamage:
		r.repair = true
	case <-r.erasures.arrived:
		// An operator wants an erasure now. That needs no flag, because work always checks for such requests.
	case <-timer.C:
	case <-ctx.Done():
	}
}

// work does the steps that are to be done. The steps of erasure need each other. They do not wait for the comparison, the
// repair, or a pack that cannot be read now. So a problem with one object cannot delay them.
func (r *rounds) work(ctx context.Context) error {
	compareErr := stepIfDue(ctx, &r.compare, r.compareListing)
	repairErr := stepIfDue(ctx, &r.repair, r.repairDamaged)
	// skip hides the error of a single pack that cannot be read, and keeps it in unread.first for the end.
	var unread unreadPacks
	if err := unread.skip(r.rewriteStale(ctx)); err != nil {
		return err
	}
	if err := stepIfDue(ctx, &r.base, r.writeBase); err != nil {
		return err
	}
	eraseErr := stepIfDue(ctx, &r.erase, r.eraseOld)
	if eraseErr == nil {
		// serve calls the function only if an operator waits for an immediate erasure.
		eraseErr = r.erasures.serve(func() (uint64, error) { return r.eraseNow(ctx) })
	}
	// The inherited packs are copied in any case. The first error in this order is reported.
	return cmp.Or(eraseErr, r.copyInherited(ctx, r.interrupted), unread.first, compareErr, repairErr)
}

// interrupted reports whether other work waits. Copying the packs of an earlier cluster can take days, so it gives way.
func (r *rounds) interrupted() bool { return r.base || reached(r.next) || r.signalled() }

// signalled reports whether [rounds.wait] would get a signal at once.
func (r *rounds) signalled() bool {
	return len(r.requested)+len(r.leftovers)+len(r.newDamage)+len(r.erasures.arrived) > 0
}

// stepIfDue calls do if the flag is set, and clears the flag after a success.
func stepIfDue(ctx context.Context, wanted *bool, do func(context.Context) error) error {
	if !*wanted {
		return nil
	}
	err := do(ctx)
	*wanted = err != nil
	return err
}

// writeBase writes a base after the log objects have reached the present state. Otherwise one log object would contain both the
// last rewrite of a pack and entries after the base. That object could not be deleted with the older ones, and so the old pack
// would stay for one more round.
func (r *rounds) writeBase(ctx context.Context) error {
	// The wait is short. The base is written even if the log objects are still behind.
	r.awaitBackup(ctx)
	if err := r.mayWrite(ctx); err != nil { // this node may no longer lead, or no longer own the folder
		return err
	}
	r.erase = true
	return r.backup.WriteBase(ctx)
}

// awaitBackup waits for a short time until the log objects have reached the present state, and reports whether they have.
func (s *session) awaitBackup(ctx context.Context) bool {
	index := s.State.Applied()
	for tries := 0; tries < 3 && s.backup.Status().BackedUpIndex < index; tries++ {
		sleep.For(ctx, s.ShipEvery)
	}
	return s.backup.Status().BackedUpIndex >= index
}

// eraseOld deletes what the two newest bases do not need, and plans the next base.
func (r *rounds) eraseOld(ctx context.Context) error {
	if err := r.mayWrite(ctx); err != nil {
		return err
	}
	if err := r.backup.Prune(ctx); err != nil {
		return err
	}
	// No object of the backup needs a pack that was retired up to this index, or has content that was deleted up to it.
	erased := r.backup.Status().Erased
	stale, err := r.forgetRetired(ctx, erased)
	if err != nil {
		return err
	}
	// A damaged pack cannot be rewritten, so it is handled separately. An error there must not stop the rest of this step.
	stale, damagedErr := r.eraseInDamaged(ctx, stale, erased)
	if err := r.forgetErasures(ctx, stale, erased); err != nil {
		return err
	}
	r.plan()
	// Prune has waited for a base that was being written. So old uploads belong to leaders that have died.
	r.dropUnfinished(ctx, time.Now().Add(-abandonedAfter))
	return damagedErr
}

// dropUnfinished removes the uploads that began before a time and have not finished.
func (r *rounds) dropUnfinished(ctx context.Context, before time.Time) {
	if err := r.folder.DropUnfinished(ctx, "", before); err != nil && ctx.Err() == nil {
		r.logger.Warn("unfinished uploads to the archive cannot be removed", "error", err)
	}
}

// plan is called at the end of a round, and does two things. If a deletion is overdue, it asks for a second base, once in each
// round. And at its first call, it sets the time of the next round from the age of the newest base, so that changes of the leader
// do not delay the rounds.
func (r *rounds) plan() {
	oldest, pending := r.State.Archive().OldestErasure()
	overdue := pending && r.age(oldest) > overdueRounds*r.RoundEvery
	if r.secondBaseAllowed && overdue {
		r.base = true
	}
	r.secondBaseAllowed = false
	if r.scheduled {
		return
	}
	r.scheduled = true
	if baseAt := r.backup.Status().BaseAt; overdue {
		r.next = time.Now()
	} else if baseAt != 0 {
		r.next = earliest(r.next, time.Now().Add(r.RoundEvery-r.age(baseAt)))
	}
}

// forgetRetired deletes the packs without runs that no base needs. It returns the cluster's other packs that can have deleted
// content. erased is the index up to which the backup has no deleted content.
func (s *session) forgetRetired(ctx context.Context, erased uint64) (stale []fsm.Pack, err error) {
	var retired []fsm.Pack
	err = s.State.EachPack(ctx, func(pack fsm.Pack) error {
		if pack.RetiredAt != 0 && pack.RetiredAt <= erased {
			retired = append(retired, pack)
		} else if pack.StaleSince != 0 && !s.inherited(&pack) {
			stale = append(stale, pack)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for packs := range slices.Chunk(retired, maxForgotten) {
		if err := s.forget(ctx, packs); err != nil {
			return nil, err
		}
	}
	return stale, nil
}

// forgetErasures tells the state which deletions have left the bucket: those up to the index erased that no stale pack has.
func (s *session) forgetErasures(ctx context.Context, stale []fsm.Pack, erased uint64) error {
	// Find the oldest StaleSince. It stays 0 if there is no stale pack.
	var staleSince event.Time
	for _, pack := range stale {
		staleSince = min(cmp.Or(staleSince, pack.StaleSince), pack.StaleSince)
	}
	if through := s.State.Archive().Erasable(erased, staleSince); through != 0 {
		return s.commit(ctx, &command.ForgetPacks{ErasedThrough: through})
	}
	return nil
}

// forget deletes retired packs with their tables and indexes, and then removes them from the state. Inherited packs are not deleted.
func (s *session) forget(ctx context.Context, packs []fsm.Pack) error {
	var keys []string
	cmd := new(command.ForgetPacks)
	for _, pack := range packs {
		cmd.Packs = append(cmd.Packs, pack.ID)
		if !s.inherited(&pack) {
			keys = append(append(keys, derivedKeys(&pack)...), packKey(pack.ID))
		}
	}
	if err := s.mayWrite(ctx); err != nil {
		return err
	}
	if err := s.deleteAll(ctx, keys); err != nil {
		return err
	}
	if err := s.commit(ctx, cmd); err != nil {
		return err
	}
	for _, id := range cmd.Packs {
		s.clearDamaged(id)
	}
	return nil
}
