package archive

import (
	"cmp"
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
)

// The leader collects ended runs into packs, which are objects in the bucket. It builds a pack in a local file (a [draft]),
// uploads it, and then commits it to the Raft log. Afterwards it writes the pack's search index and its Parquet tables.
//
// A [session] is the time in which one leader writes to the bucket. "The setting" is the archive's configuration, which an
// operator sends. A run "waits" from its end until it is in a pack.

// packBytes is the size at which a pack gets no more runs.
const packBytes = 64 << 20

// packEndedRuns moves ended runs to the bucket until ctx ends. A full pack is written at once. All other runs move when the
// session begins, when an operator sends the setting, and at the latest after Config.PackEvery.
func (s *session) packEndedRuns(ctx context.Context) {
	retry := s.backoff(maxPackPause)
	// setAt is the log index of the last archive setting that this loop has seen. It begins with 0, so the first pass packs all runs.
	var setAt uint64
	var due time.Time // when all runs move. Zero: no run waits
	for ctx.Err() == nil {
		var err error
		switch state := s.State.Archive(); {
		case state.SetAt != setAt || reached(due):
			setAt, due = state.SetAt, time.Time{}
			err = s.packUntil(ctx, s.State.LogTime())
		case state.WaitingRuns >= command.MaxPackRuns:
			// With the time 0, only full packs are written.
			err = s.packUntil(ctx, 0)
		}
		// The last result of each job is kept. Only a change between success and failure is logged.
		s.problems.record(ctx, jobPacks, err)
		if again := retry.After(err); err != nil {
			due = again
		} else if due.IsZero() && s.State.Archive().WaitingRuns > 0 {
			due = time.Now().Add(s.PackEvery)
		}
		// Always pause briefly, so that the number of checks does not grow with the number of appends.
		sleep.For(ctx, checkEvery)
		s.awaitUntil(ctx, due, func(state *fsm.ArchiveState) bool {
			settingSent := state.SetAt != setAt
			packIsFull := err == nil && state.WaitingRuns >= command.MaxPackRuns // after an error, the backoff comes first
			firstRunWaits := due.IsZero() && state.WaitingRuns > 0
			return settingSent || packIsFull || firstRunWaits
		})
	}
}

// packUntil packs the runs that had ended at a time, oldest first, and more as long as they fill packs.
func (s *session) packUntil(ctx context.Context, end event.Time) error {
	for {
		runs, err := s.State.WaitingRuns(ctx, command.MaxPackRuns)
		// Stop if even the oldest waiting run has ended after that time, and the waiting runs do not fill a pack.
		if err != nil || len(runs) == 0 || runs[0].EndedAt > end && len(runs) < command.MaxPackRuns {
			return err
		}
		if err := s.writing.do(ctx, func() error { return s.packFirst(ctx, runs) }); err != nil {
			return err
		}
	}
}

// packFirst writes one pack with as many of the waiting runs as fit, the oldest first. The caller holds the lock s.writing.
func (s *session) packFirst(ctx context.Context, runs []fsm.ArchiveRun) error {
	// This node must still be the leader, and the folder in the bucket must still be its own.
	if err := s.mayWrite(ctx); err != nil {
		return err
	}
	d, err := s.newDraft()
	if err != nil {
		return err
	}
	defer d.close()
	// Plan with only half of the disk space that the draft may use, because a run can need more space in a pack than on the
	// nodes.
	limit := min(packBytes, d.spare/2)
	for _, run := range runs {
		// All runs of a pack must have ended on the same day, because the pack's tables are filed under that day. The first run is
		// always added, even if it is larger than the limit.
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
	// The status counts these runs as waiting until their tables are written, too.
	s.withoutTables.Store(int64(d.writer.Len()))
	defer s.withoutTables.Store(0)
	return s.publish(ctx, d, nil)
}

// withPackIfSmall returns the context for reading all runs of a pack, as is needed to index or rewrite it, or to write its
// tables. The pack of a very large run is read block by block. All others are downloaded with one request.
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
			// An object may be left over. This signal makes the maintenance compare the bucket with the state.
			signal(s.leftovers)
		}
	}()
	// Each attempt gets a new number, and so a new name, because an upload that has failed can still arrive. The number is at
	// least the applied log index. So a second cluster that was started from copies of this one's disks hardly ever uses the same
	// name.
	s.lastPack = max(s.lastPack+1, s.State.Applied())
	id := command.PackID{Cluster: s.cluster, Term: s.term, Number: s.lastPack}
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
	// Check that the store is still the cluster's folder. If a directory was unmounted meanwhile, the pack went to the local mount
	// point. It must not be committed then, because nodes would drop their copies of its runs.
	if err := s.checkFolder(ctx); err != nil {
		return err
	}
	if replaced != nil {
		// LastEnd, the latest end of the pack's runs, decides the day of its tables. It is 0 if the pack has only deleted runs that
		// forks still read. The old pack's value is used then.
		cmd.LastEnd = cmp.Or(cmd.LastEnd, replaced.LastEnd)
		if err := s.deleteDerived(ctx, replaced); err != nil {
			return err
		}
	}
	if err := s.commit(ctx, cmd); err != nil {
		// The pack may still be committed. The flag makes [session.awaitProposedPacks] wait until that is decided.
		s.packOutcomeUnknown.Store(true)
		return err
	}
	s.logger.Debug("pack written", "pack", id.Name(), "runs", len(cmd.Runs), "bytes", cmd.Size)
	s.putDraftedIndex(ctx, id, d)
	if s.writeTables(ctx, &fsm.Pack{ID: id, Size: cmd.Size, LastEnd: cmd.LastEnd}, d.rows, nil) != nil {
		// The runs are safe, and other runs wait to be packed, so this is no error here. The comparison of the bucket with the
		// state tries the tables again, and reports the error.
		signal(s.leftovers)
	}
	return nil
}
