package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/server/archive/tables"
)

// A pack is an object with the events of ended runs, and its tables are Parquet files that describe these runs. Both are in the
// cluster's folder of the bucket. A leader that dies can leave an uploaded pack that was never committed to the Raft log (an
// orphan), or a committed pack without its tables. So the leader compares a listing of the folder with the state, deletes the
// orphans, and writes what is missing.
//
// A session is the time in which a leader owns the folder. It embeds its leader.

// parallelDeletes is how many objects are deleted at the same time.
const parallelDeletes = 16

// compareListing makes the packs and tables in the folder agree with the state. It marks missing packs as damaged, deletes
// objects that the state does not know, and writes missing tables.
func (s *session) compareListing(ctx context.Context) error {
	var objects map[string]int64
	var incomplete []fsm.Pack
	err := s.writing.do(ctx, func() (err error) {
		if err := s.awaitProposedPacks(ctx); err != nil {
			return err
		}
		if objects, err = s.list(ctx); err != nil {
			return err
		}
		// An empty listing of the wrong location must not look like damage.
		if err := s.mayWrite(ctx); err != nil {
			return err
		}
		var orphans []string
		if incomplete, orphans, err = s.compareWithState(ctx, objects); err != nil {
			return err
		}
		return s.deleteAll(ctx, orphans)
	})
	if err != nil {
		return err
	}
	return s.completeTables(ctx, incomplete, objects)
}

// awaitProposedPacks waits until all packs that this leader has proposed are committed or never will be. Otherwise a pack could be
// deleted as an orphan, and be committed afterwards. The log keeps the order of proposals, so any later command is enough.
func (s *session) awaitProposedPacks(ctx context.Context) error {
	if !s.packOutcomeUnknown.Load() {
		return nil
	}
	// This command changes nothing. It is only a barrier in the log.
	err := s.commit(ctx, &command.ForgetPacks{})
	s.packOutcomeUnknown.Store(err != nil)
	return err
}

// list returns the sizes of the packs, the files of tables and the catalogs by their keys.
func (l *leader) list(ctx context.Context) (map[string]int64, error) {
	sizes := make(map[string]int64)
	for _, folder := range []string{packFolder, tables.Folder, index.Folder} {
		objects, err := l.folder.List(ctx, folder)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			sizes[o.Key] = o.Size
		}
	}
	return sizes, nil
}

// compareWithState compares the listed objects with the state. It marks packs as damaged if they are missing or have another
// size, and queues the packs that lack their catalog (their file of the search index). It returns the packs that lack tables, and
// the orphans, which can be deleted. An object of a later term is never an orphan, because this leader's state may not know it yet.
func (s *session) compareWithState(ctx context.Context, objects map[string]int64) (incomplete []fsm.Pack, orphans []string, err error) {
	known := make(map[string]bool, len(objects))
	err = s.State.EachPack(ctx, func(pack fsm.Pack) error {
		if s.inherited(&pack) {
			// The pack is in the folder of the cluster from which this one was restored, so it is not in this listing.
			return nil
		}
		known[packKey(pack.ID)] = true
		if pack.RetiredAt != 0 {
			// All runs have left this pack. A restore from an older state may still need it, so it stays. Its tables and its
			// catalog are not marked as known, and so are deleted.
			return nil
		}
		if objects[packKey(pack.ID)] != int64(pack.Size) {
			s.markDamaged(pack.ID)
		}
		known[index.Key(pack.ID)] = true
		if objects[index.Key(pack.ID)] == 0 {
			s.unindexed.add(pack.ID)
		}
		complete := true
		for _, key := range tableKeys(&pack) {
			_, exists := objects[key]
			known[key], complete = true, complete && exists
		}
		if !complete {
			incomplete = append(incomplete, pack)
		}
		return nil
	})
	for key := range objects {
		// isLeaderKey is false for a key that no leader writes. Such an object stays.
		if term, isLeaderKey := termOf(key); isLeaderKey && term <= s.term && !known[key] {
			orphans = append(orphans, key)
		}
	}
	slices.Sort(orphans)
	return incomplete, orphans, err
}

// completeTables writes the files of packs that are not among the objects. A pack with a problem does not keep the others
// from getting theirs.
func (s *session) completeTables(ctx context.Context, packs []fsm.Pack, objects map[string]int64) (first error) {
	for _, pack := range packs {
		if s.isDamaged(pack.ID) {
			continue
		}
		if err := s.mayWrite(ctx); err != nil {
			return err
		}
		err := s.writeTables(ctx, &pack, nil, objects)
		if errors.Is(err, event.ErrArchiveDamaged) {
			s.markDamaged(pack.ID)
		} else {
			first = cmp.Or(first, err)
		}
	}
	return first
}

// deleteAll deletes objects of the folder. The caller has checked that it may write.
func (l *leader) deleteAll(ctx context.Context, keys []string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDeletes)
	for _, key := range keys {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return l.folder.Delete(ctx, key)
		})
	}
	return group.Wait()
}
