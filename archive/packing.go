package archive

import (
	"cmp"
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
)

// The leader collects ended runs into packs. It uploads a pack first, and then commits it to the Raft log.

// packBytes is the size at which a pack gets no more runs.
const packBytes = 64 << 20

// packEndedRuns moves ended runs to the bucket until ctx ends. A full pack is written at once. All other runs move when the
// session begins, when an operator sends the setting, and at the latest after Config.PackEvery.
func (s *session) packEndedRuns(ctx context.Context) {
	retry := s.backoff(maxPackPause)
	var setAt uint64
	var due time.Time // when all runs move. Zero: no run waits
	for ctx.Err() == nil {
		var err error
		switch now := s.State.Archive(); {
		case now.SetAt != setAt || reached(due):
			setAt, due = now.SetAt, time.Time{}
			err = s.packUntil(ctx, s.State.LogTime())
		case now.WaitingRuns >= event.MaxPackRuns:
			err = s.packUntil(ctx, 0)
		}
		s.problems.record(ctx, jobPacks, err)
		if again := retry.After(err); err != nil {
			due = again
		} else if due.IsZero() && s.State.Archive().WaitingRuns > 0 {
			due = time.Now().Add(s.PackEvery)
		}
		sleep.For(ctx, checkEvery)
		s.awaitUntil(ctx, due, func(now *fsm.ArchiveState) bool {
			settingSent := now.SetAt != setAt
			packIsFull := err == nil && now.WaitingRuns >= event.MaxPackRuns // after an error, the backoff comes first
			firstRunWaits := due.IsZero() && now.WaitingRuns > 0
			return settingSent || packIsFull || firstRunWaits
		})
	}
}

// packUntil packs the runs that had ended at a time, oldest first, and more as long as they fill packs.
func (s *session) packUntil(ctx context.Context, end event.Time) error {
	for {
		runs, err := s.State.WaitingRuns(ctx, event.MaxPackRuns)
		if err != nil || len(runs) == 0 || runs[0].EndedAt > end && len(runs) < event.MaxPackRuns {
			return err
		}
		if err := s.writing.do(ctx, func() error { return s.packFirst(ctx, runs) }); err != nil {
			return err
		}
	}
}

// packFirst writes one pack with the first of the waiting runs.
func (s *session) packFirst(ctx context.Context, runs []fsm.ArchiveRun) error {
	if err := s.mayWrite(ctx); err != nil {
		return err
	}
	d, err := s.newDraft()
	if err != nil {
		return err
	}
	defer d.close()
	limit := min(packBytes, d.spare/2) // a run can need more space in a pack than on the nodes
	for _, run := range runs {
		if dayOf(run.EndedAt) != dayOf(runs[0].EndedAt) || d.writer.Len() > 0 && d.writer.Size()+int64(run.Bytes) > limit {
			break
		}
		if err := d.add(ctx, run); err != nil {
			return err
		}
	}
	if d.writer.Len() == 0 {
		return nil
	}
	s.withoutTables.Store(int64(d.writer.Len()))
	defer s.withoutTables.Store(0)
	return s.publish(ctx, d, nil)
}

// withPackIfSmall returns the context for reading all runs of a pack. The pack of a very large run is read block by block.
// All others need one request.
func (s *session) withPackIfSmall(ctx context.Context, pack *fsm.Pack) context.Context {
	if pack.Size > 2*packBytes {
		return ctx
	}
	return s.reader.withWholePack(ctx, pack.ID)
}

// dayOf returns the number of a time's day in UTC.
func dayOf(t event.Time) int64 { return int64(t) / (24 * time.Hour).Milliseconds() }

// publish uploads a pack, commits it and writes its index and tables. If the pack replaces another one, the index and the
// tables of the old pack are deleted before the commit, so that no row is ever in two files. The caller holds s.writing.
func (s *session) publish(ctx context.Context, d *draft, replaced *fsm.Pack) (err error) {
	defer func() {
		if err != nil {
			signal(s.leftovers)
		}
	}()
	// No name is used twice, because an upload that has failed can still arrive. With the index, a copy of this cluster
	// hardly ever uses the same name.
	s.lastPack = max(s.lastPack+1, s.State.Applied())
	id := event.PackID{Cluster: s.cluster, Term: s.term, Number: s.lastPack}
	cmd, err := d.writer.Finish(id)
	if err != nil {
		return err
	}
	content, err := d.content()
	if err != nil {
		return err
	}
	if err := s.folder.Put(ctx, packKey(id), content); err != nil {
		return err
	}
	// If a directory was unmounted meanwhile, the pack is in the mount point. Nodes could drop their copies because of it.
	if err := s.checkFolder(ctx); err != nil {
		return err
	}
	if replaced != nil {
		cmd.LastEnd = cmp.Or(cmd.LastEnd, replaced.LastEnd) // runs that only forks keep have no end any more
		if err := s.deleteDerived(ctx, replaced); err != nil {
			return err
		}
	}
	if err := s.commit(ctx, cmd); err != nil {
		s.packOutcomeUnknown.Store(true)
		return err
	}
	s.logger.Debug("pack written", "pack", id.Name(), "runs", len(cmd.Runs), "bytes", cmd.Size)
	s.putDraftedIndex(ctx, id, d)
	if s.writeTables(ctx, &fsm.Pack{ID: id, Size: cmd.Size, LastEnd: cmd.LastEnd}, d.rows, nil) != nil {
		signal(s.leftovers) // the comparison tries again and reports the error. The runs are safe, and others wait
	}
	return nil
}
