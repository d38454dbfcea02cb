package upkeep

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// reclaimer frees the disk space of deleted logs. In an LSM tree, removing a key adds one more entry. The space is free
// only after two steps. Compaction must merge this entry with the removed value, and the file of the value log with the
// value must be rewritten without it. Badger compacts only levels that are full, so with few writes nothing happens.
// Therefore the reclaimer starts all of this itself after much was removed: see [badgerdb.DB.Compact].
//
// It works in the background. Badger accepts writes at the same time.
type reclaimer struct {
	store *badgerdb.DB
	log   *slog.Logger

	removed     int64     // bytes, since the reclaimer last started
	first, last time.Time // the times of the first and last removal since then
	earliest    time.Time // when it can start
	cancel      context.CancelFunc

	resumed bool // resume has checked whether Badger has [pendingMark]
	marked  bool // Badger has [pendingMark]

	collected time.Time // when the value log was last checked
}

// pendingMark is the key of the "mark", an empty entry in Badger. It exists while much was removed and its space is not free yet.
// So a node that restarts still knows that it must compact. The key is only the prefix under which [badgerdb.DB.Compact] writes
// temporary zeros ("filler").
var pendingMark = []byte{stored.KeyFiller}

const (
	// A compaction needs at least reclaimBytes of removed data, which must also be 1/reclaimShare of the store. So the amount of
	// rewritten data stays in proportion.
	reclaimBytes = 16 << 20
	reclaimShare = 10
	// The reclaimer starts when nothing was removed for reclaimQuiet, or after removals have continued for reclaimRest.
	// There is at least reclaimRest between two starts. All nodes purge at the same time. So each node adds a random
	// delay of up to reclaimJitter, and their disks are rarely all busy at once.
	reclaimQuiet  = 5 * time.Second
	reclaimRest   = time.Minute
	reclaimJitter = 30 * time.Second

	// collectEvery is how often the node looks for files of the value log of which half is unused. Such files arise when the
	// small segments in which a run's records were stored are merged into larger ones.
	collectEvery = time.Minute
)

// recordRemoval records that data was removed from Badger: deleted logs, or this node's copies of archived runs.
func (r *reclaimer) recordRemoval(bytes int64) {
	r.last = time.Now()
	if r.removed == 0 {
		r.first = r.last
		if apart := r.last.Add(rand.N(reclaimJitter)); apart.After(r.earliest) {
			r.earliest = apart
		}
	}
	r.removed += bytes
}

// mark writes the mark when there is much space to free.
func (r *reclaimer) mark() error {
	if r.marked || r.removed < reclaimBytes {
		return nil
	}
	r.marked = true
	return r.store.Put(pendingMark, nil)
}

// resume continues the work that was left when the node stopped. The mark does not say how much was removed, so resume
// records an amount that is enough to start a compaction.
func (r *reclaimer) resume() error {
	if r.resumed {
		return nil
	}
	r.resumed = true
	return r.store.View(func(txn *badger.Txn) error {
		_, pending, err := badgerdb.LookUp(txn, pendingMark)
		if pending {
			r.marked = true
			r.recordRemoval(reclaimBytes + r.store.Bytes()/reclaimShare)
		}
		return err
	})
}

// work starts the compaction if it is worth it. Only the flusher calls it.
func (r *reclaimer) work() error {
	st := r.store
	if err := r.resume(); err != nil {
		return err
	}
	// A store in memory has no disk space to free. And only one background work can run in Badger at a time: Compacted(0)
	// reports, without waiting, whether none is running.
	if st.Dir() == "" || !st.Compacted(0) {
		return nil
	}
	if time.Since(r.collected) > collectEvery {
		r.collect()
		return nil
	}
	// Too little was removed, or removals are still going on and have not yet done so for reclaimRest.
	if r.removed < reclaimBytes || time.Since(r.last) < reclaimQuiet && time.Since(r.first) < reclaimRest {
		return nil
	}
	if st.HeldLong() {
		return nil // a scrub or a backup can still read what was removed, so Badger keeps it
	}
	// The pause between two starts is not over, or the removed data is too small a part of the store.
	if time.Now().Before(r.earliest) || r.removed < st.Bytes()/reclaimShare {
		return nil
	}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	removed, began, before := r.removed, time.Now(), st.Bytes()
	r.removed, r.marked, r.earliest = 0, false, began.Add(reclaimRest)
	st.StartCompact(ctx, func(err error) {
		if err == nil {
			err = st.Remove([][]byte{pendingMark})
		}
		if err != nil {
			if ctx.Err() == nil {
				r.log.Warn("disk space could not be given back", "error", err)
			}
			return
		}
		r.log.Info("disk space was given back", "removed", removed, "before", before, "after", st.Bytes(), "took", time.Since(began).Round(time.Millisecond))
	})
	return nil
}

// collect removes files of the value log that are mostly unused.
func (r *reclaimer) collect() {
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	r.collected = time.Now()
	r.store.StartCollect(ctx, func(err error) {
		if err != nil && ctx.Err() == nil {
			r.log.Warn("cannot remove unused files of the value log", "error", err)
		}
	})
}

// stop asks the running work to end. Badger's merge cannot be interrupted, so the store waits for it.
func (r *reclaimer) stop() {
	if r.cancel != nil {
		r.cancel()
	}
}
