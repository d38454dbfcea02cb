package project

import (
	"context"
	"crypto/sha256"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// This file computes a projection over several runs of a thread. A checkpoint is the stored state of such a computation (a fold)
// at an offset, from which later reads continue.
//
// The projections of a thread have their own checkpoints, because the meaning of a run's events depends on the runs before it,
// its "lineage". One run can have several lineages: all earlier runs of the thread, or only its parent, that run's parent and so
// on. So a checkpoint's key contains a hash of the lineage. The keys belong to the thread, so that deleting one of its runs
// removes all of them.
//
// A checkpoint is written when the work since the last one, measured in bytes of records, has reached all of these:
//
//   - threadCheckpointBytes.
//   - Half the size of the projection. So a checkpoint is at most about twice as large as the records since the last one.
//   - lookupCost for each run of the lineage, because the flusher looks up each of them before it writes the checkpoint.
//     Otherwise the cost of reading a long thread would be quadratic. This does not apply at the ends of the last two runs,
//     because the next read continues there.
//
// Each run counts as runFoldCost more than its records, because opening a run costs about as much.
const (
	threadCheckpointBytes = 64 << 10
	runFoldCost           = 2 << 10
	lookupCost            = runFoldCost / 4
)

// threadFolder processes a list of runs.
type threadFolder struct {
	checkpoints     *checkpoints
	runs            []*state.RunRead
	prefixes        [][]byte // of the runs' checkpoints; only for runs before which all others have ended
	kind            projection.Kind
	fold            projection.Fold
	sinceCheckpoint int // the size of what was processed since the last checkpoint
}

// foldRuns processes runs one after the other, the last one up to offset to. It starts from the nearest checkpoint.
func (rd *ProjectionReader) foldRuns(ctx context.Context, runs []*state.RunRead, kind projection.Kind, to event.Offset) (projection.Fold, error) {
	// Wait until the node's budget of memory has room for this fold.
	if err := reserveFold(ctx, kind, to, runs...); err != nil {
		return nil, err
	}
	f := threadFolder{checkpoints: rd.checkpoints, runs: runs, kind: kind}
	f.addPrefixes()
	i, from := f.restoreNearest(to)
	// Archived runs are fetched in batches. prefetched is the first run that the batches so far do not cover.
	for prefetched := i; i < len(runs); i++ {
		if i == prefetched {
			n, err := read.PrefetchRuns(ctx, runs[i:], from)
			if err != nil {
				return nil, err
			}
			prefetched += n
		}
		end := runs[i].Run.Tail
		if i == len(runs)-1 {
			end = to
		}
		// The run begins here, so tell the fold its id and its number in the thread. Ordinals count from 0, and numbers from 1.
		if from == 0 {
			projection.BeginRun(f.fold, runs[i].Run.ID)
			projection.NumberRun(f.fold, uint64(runs[i].Run.Ordinal)+1)
		}
		if err := f.run(ctx, i, from, end); err != nil {
			return nil, err
		}
		from = 0
	}
	return f.fold, nil
}

// addPrefixes computes the key prefix of each run's checkpoints: thread, kind, run and the hash of the lineage.
func (f *threadFolder) addPrefixes() {
	thread := stored.FingerprintOf(f.runs[0].Run.Thread)
	head := append(append([]byte{stored.KeyThreadFold}, thread[:]...), byte(f.kind))
	lineage := sha256.New()
	for _, s := range f.runs {
		// The 24 bytes are the run's stream id (16), and the beginning of the hash of the runs before it (8).
		p := append(append(make([]byte, 0, len(head)+24), head...), s.Run.SID[:]...)
		f.prefixes = append(f.prefixes, append(p, lineage.Sum(nil)[:8]...))
		if !s.Run.Ended() {
			return // later events of this run can change the meaning of the next runs
		}
		lineage.Write(s.Run.SID[:])
	}
}

// restoreNearest restores the fold from the last checkpoint, and returns where to continue.
func (f *threadFolder) restoreNearest(to event.Offset) (run int, from event.Offset) {
	for i, v := range slices.Backward(f.prefixes) {
		s := f.runs[i]
		limit := s.Run.Tail
		if i == len(f.runs)-1 {
			limit = to
		}
		encoded, at, err := s.Store.ReadCheckpoint(v, limit)
		if err == nil && encoded == nil {
			continue
		}
		f.fold = projection.New(f.kind)
		if err == nil {
			err = f.fold.UnmarshalBinary(encoded)
		}
		if err == nil {
			return i, at
		}
		f.checkpoints.logUnusable(s.Run.ID, at, err)
	}
	f.fold = projection.New(f.kind)
	return 0, 0
}

// run processes the records [from, to) of run i.
func (f *threadFolder) run(ctx context.Context, i int, from, to event.Offset) error {
	f.sinceCheckpoint += runFoldCost
	// A checkpoint in this run costs the flusher a lookup for each run before it.
	lookups := i * lookupCost
	if from < to {
		err := eachRecord(ctx, f.runs[i], f.kind, from, func(r event.Record) bool {
			f.fold.Apply(r)
			f.sinceCheckpoint += len(r.Raw)
			if r.Offset+1 < to {
				if f.sinceCheckpoint >= lookups {
					f.checkpoint(i, r.Offset+1)
				}
				return true
			}
			return false
		})
		if err != nil {
			return err
		}
	}
	// The end of one of the last two runs gets a checkpoint whatever the lookups cost, because the next read continues there.
	if f.sinceCheckpoint >= lookups || i >= len(f.prefixes)-2 {
		f.checkpoint(i, to)
	}
	return ctx.Err()
}

// checkpoint writes a checkpoint at that offset of run i, if it is worth it.
func (f *threadFolder) checkpoint(i int, at event.Offset) {
	// No checkpoint is written after an open run (there is no prefix), at the beginning of a run, in a run that only the
	// archive has (it has a Pointer), or if too little was processed since the last checkpoint. f.checkpoints.every is the node's
	// general distance between checkpoints, which replaces threadCheckpointBytes if it is smaller.
	if i >= len(f.prefixes) || at == 0 || f.runs[i].Pointer != nil || f.sinceCheckpoint < max(min(threadCheckpointBytes, f.checkpoints.every), f.fold.Size()/2) {
		return
	}
	f.sinceCheckpoint = 0
	encoded, err := f.fold.MarshalBinary()
	if err != nil {
		f.checkpoints.log.Warn("cannot write a thread checkpoint", "run", f.runs[i].Run.ID, "offset", at, "error", err)
		return
	}
	st, prefix := f.runs[i].Store, f.prefixes[i]
	lineage := make([]stored.StreamID, 0, i+1)
	for _, s := range f.runs[:i+1] {
		lineage = append(lineage, s.Run.SID)
	}
	// Offer queues the write for the flusher. If too many tasks wait, it drops this one.
	f.checkpoints.tasks.Offer(st, func() error {
		// The task runs later. If a run was deleted or its local copy was dropped meanwhile, the checkpoints may have been
		// removed already, and nothing would remove this one.
		if gone, err := st.AnyDeleted(lineage); gone || err != nil {
			return err
		}
		if dropped, err := st.Dropped(lineage[i]); dropped || err != nil {
			return err
		}
		f.checkpoints.written.Inc()
		return st.WriteCheckpoint(prefix, at, encoded)
	})
}
