package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A replay turns the continuous backup into a backup file. It restores a base, which is a copy of the state, and applies the log
// objects after it, which are ranges of Raft entries. The events of archived runs are not in the state. They are in packs,
// which are further objects in the bucket.

// Source says which backup is read.
type Source struct {
	// Archive contains the folders of the clusters.
	Archive bucket.Store
	// Cluster is the id of one of them. See [Clusters].
	Cluster string
	// Dir is where temporary files are stored: the downloaded objects and the state. If it is empty, the system's
	// temporary directory is used.
	Dir string
}

// Replayed says how a state was rebuilt.
type Replayed struct {
	// Base is the key of the base, and LogObjects the number of log objects that were applied to it.
	Base       string
	LogObjects int
	// LogTime is the time of the last entry that was applied.
	LogTime event.Time
	// Skipped says why newer bases were not used.
	Skipped []error
	// LostPacks are the packs of the state that a listing does not show. Only [Replay] sets it.
	LostPacks []LostPack
}

// LossError means that the backup cannot be replayed to its end, because objects are missing or damaged.
type LossError struct {
	// LastGood is the highest index to which the backup can be replayed. 0: no base can be used.
	LastGood uint64
	// End is the index to which it should be replayed.
	End   uint64
	Cause error
}

// Error implements error.
func (e *LossError) Error() string {
	if e.LastGood == 0 {
		return fmt.Sprintf("the backup has no usable base: %v", e.Cause)
	}
	return fmt.Sprintf("the backup cannot be replayed to index %d, and the last good index is %d: %v", e.End, e.LastGood, e.Cause)
}

// Unwrap returns the cause.
func (e *LossError) Unwrap() error { return e.Cause }

// Replay rebuilds the state after the entry at until, and writes it as a backup file. If until is 0, it rebuilds the
// newest state in the backup. The file points to the packs and does not contain their events. A lost pack is no
// error, because the file restores all other runs: the caller must look at [Replayed.LostPacks].
//
// If the newest base is damaged, Replay uses an older one. It never accepts a loss by itself, but fails with a
// [*LossError]. The cluster can be running. After an error, what was written to w must not be used.
func Replay(ctx context.Context, src Source, until uint64, w io.Writer) (Replayed, error) {
	return replay(ctx, src, w, func(downloads, listing) (uint64, error) { return until, nil })
}

// ReplayToTime is like [Replay], and rebuilds the state that the cluster had at a log time. If the backup ends before that
// time, it rebuilds the newest state.
func ReplayToTime(ctx context.Context, src Source, t event.Time, w io.Writer) (Replayed, error) {
	return replay(ctx, src, w, func(objects downloads, l listing) (uint64, error) { return indexAt(ctx, objects, l, t) })
}

// replay replays up to the index that target finds in a listing.
func replay(ctx context.Context, src Source, w io.Writer, target func(downloads, listing) (uint64, error)) (Replayed, error) {
	objects, err := src.downloads()
	if err != nil {
		return Replayed{}, err
	}
	defer os.RemoveAll(objects.dir)
	var state *replayState
	var how Replayed
	var until uint64
	err = withListing(ctx, objects.store, func(l listing) (err error) {
		if until, err = target(objects, l); err == nil {
			state, how, err = rebuild(ctx, objects, src.Cluster, l, until)
		}
		return err
	})
	if err != nil {
		return how, err
	}
	defer state.close()
	if how.LostPacks, err = LostPacks(ctx, src.Archive, state.Machine); err != nil {
		return how, err
	}
	if err := state.write(ctx, w); err != nil {
		return how, err
	}
	// A log object has a state hash only for its last entry. If until is inside an object, the state that was just written is
	// not proved yet. confirm applies the rest of that object and compares the hash, so it must come after the write.
	if err := state.confirm(ctx); err != nil {
		return how, cmp.Or[error](ctx.Err(), &LossError{LastGood: state.verifiedIndex, End: until, Cause: err})
	}
	return how, nil
}

// downloads makes a temporary directory for the cluster's objects. The caller removes it.
func (src Source) downloads() (downloads, error) {
	dir, err := os.MkdirTemp(src.Dir, "runlog-replay-")
	return downloads{store: bucket.Sub(src.Archive, src.Cluster), dir: dir}, err
}

// listingAttempts is how often a reader begins again because the leader has changed the backup.
const listingAttempts = 8

// withListing calls f with a listing of the backup. If f fails and the leader has written a base or deleted objects
// meanwhile, it calls f again with a new listing.
func withListing(ctx context.Context, store bucket.Store, f func(listing) error) error {
	l, err := list(ctx, store)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := f(l)
		if err == nil || attempt == listingAttempts {
			return err
		}
		now, listErr := list(ctx, store)
		// If the new listing only has more log objects at its end, a change of the backup has not caused the error.
		if listErr != nil || now.extends(l) {
			return err
		}
		l = now
	}
}

// rebuild rebuilds the state at until, or at the end of the listing, from the newest base that leads there.
func rebuild(ctx context.Context, objects downloads, cluster string, l listing, until uint64) (*replayState, Replayed, error) {
	var how Replayed
	switch {
	case len(l.bases) == 0:
		return nil, how, &LossError{Cause: fmt.Errorf("%s/%s is empty", objects.store, baseFolder)}
	case until > l.end():
		return nil, how, fmt.Errorf("the backup ends at index %d, before index %d", l.end(), until)
	case until > 0 && until < l.bases[0].index:
		return nil, how, fmt.Errorf("the backup begins at index %d, after index %d", l.bases[0].index, until)
	}
	// Try the bases from the newest to the oldest. loss collects how far the attempts get, and is the error if all of them fail.
	loss := &LossError{End: cmp.Or(until, l.end())}
	for _, base := range slices.Backward(l.bases) {
		if base.index > loss.End {
			continue
		}
		if err := objects.fetch(ctx, l.keys(base, loss.End)); err != nil {
			return nil, how, err
		}
		state, err := openBase(ctx, objects, cluster, base)
		if err != nil {
			err = fmt.Errorf("%s: %w", base.key(), err)
		} else if err = state.advance(ctx, l.logs, loss.End); err == nil {
			how.Base, how.LogObjects, how.LogTime = base.key(), state.logs, state.LogTime()
			return state, how, nil
		} else {
			loss.LastGood = max(loss.LastGood, state.verifiedIndex)
			state.close()
		}
		// No other base helps if the caller has given up, or if this build is too old for the backup.
		if ctx.Err() != nil || errors.Is(err, errNewerLevel) {
			return nil, how, cmp.Or(ctx.Err(), err)
		}
		how.Skipped = append(how.Skipped, err)
		// An older base can help if this base could not be opened (state is nil), or if it has led to a wrong state hash. Any other
		// error is a missing or damaged log object, which an older base would need too.
		if state != nil && !errors.Is(err, errDiverged) {
			break
		}
	}
	loss.Cause = errors.Join(how.Skipped...)
	return nil, how, loss
}

// keys returns the keys of a base and of the log objects with entries after it, up to target.
func (l listing) keys(base baseName, target uint64) []string {
	keys := []string{base.key()}
	for _, o := range l.logs {
		if o.last > base.index && o.first <= target {
			keys = append(keys, o.key())
		}
	}
	return keys
}
