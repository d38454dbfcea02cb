package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/runlog/runlog/server/archive/bucket"
)

// The backup consists of bases, which are copies of the state, and log objects, which are ranges of Raft entries. The key of
// each object says which Raft indexes it covers. So a listing of the bucket is enough to tell how far a restore gets, and which
// objects can be deleted. This file builds and parses the keys, and computes these results from a [listing].

const (
	baseFolder = "base/"
	logFolder  = "log/"
	packFolder = "packs/"
	// indexDigits is the length of an index in a key. With leading zeros, keys sort like their indexes.
	indexDigits = 20
)

// baseName names a base by the index of its last entry. The backup always keeps its two newest bases. Suppose that the older one
// must go, because it has deleted content, and the cluster is idle. Then the leader must write a second base of the same index.
// Such bases differ in copy, which starts at 1. Their keys are base/<index> and base/<index>.2.
type baseName struct{ index, copy uint64 }

func (b baseName) key() string {
	key := fmt.Sprintf("%s%0*d", baseFolder, indexDigits, b.index)
	if b.copy > 1 {
		key += fmt.Sprintf(".%d", b.copy)
	}
	return key
}

func (b baseName) compare(other baseName) int {
	return cmp.Or(cmp.Compare(b.index, other.index), cmp.Compare(b.copy, other.copy))
}

// logName names a log object. Invariant: 0 < first <= last.
type logName struct{ first, last uint64 }

func (l logName) key() string {
	return fmt.Sprintf("%s%0*d-%0*d", logFolder, indexDigits, l.first, indexDigits, l.last)
}

// listBases returns the bases, the newest one last. It ignores objects with other names.
func listBases(ctx context.Context, store bucket.Store) ([]baseName, error) {
	objects, err := store.List(ctx, baseFolder)
	return basesAmong(objects), err
}

func basesAmong(objects []bucket.Object) (bases []baseName) {
	for _, o := range objects {
		b := baseName{copy: 1}
		// The first copy has no ".<copy>", so Sscanf then fills only the index. Building the key again rejects all other names.
		if n, _ := fmt.Sscanf(o.Key, baseFolder+"%d.%d", &b.index, &b.copy); n > 0 && b.key() == o.Key {
			bases = append(bases, b)
		}
	}
	slices.SortFunc(bases, baseName.compare)
	return bases
}

// listLogs returns the log objects whose keys begin with prefix, sorted by their first index. It ignores objects with
// other names.
func listLogs(ctx context.Context, store bucket.Store, prefix string) ([]logName, error) {
	objects, err := store.List(ctx, prefix)
	return logsAmong(objects), err
}

func logsAmong(objects []bucket.Object) (logs []logName) {
	for _, o := range objects {
		var l logName
		if _, err := fmt.Sscanf(o.Key, logFolder+"%d-%d", &l.first, &l.last); err == nil && l.key() == o.Key && 0 < l.first && l.first <= l.last {
			logs = append(logs, l)
		}
	}
	return logs
}

// listing contains the objects of a backup at about one moment.
type listing struct {
	bases []baseName       // the newest one last
	logs  []logName        // sorted by first
	sizes map[string]int64 // by key
}

// list lists the log objects first, and then the bases. The leader can write a base and delete older log objects between the
// two requests. In this order, the listing then has the base that replaces the deleted objects.
func list(ctx context.Context, store bucket.Store) (l listing, err error) {
	logs, err := store.List(ctx, logFolder)
	if err != nil {
		return l, err
	}
	bases, err := store.List(ctx, baseFolder)
	l = listing{bases: basesAmong(bases), logs: logsAmong(logs), sizes: make(map[string]int64, len(logs)+len(bases))}
	for _, o := range slices.Concat(logs, bases) {
		l.sizes[o.Key] = o.Size
	}
	return l, err
}

// extends reports whether l differs from an earlier listing only by log objects at the end.
func (l listing) extends(earlier listing) bool {
	return slices.Equal(l.bases, earlier.bases) && len(l.logs) >= len(earlier.logs) && slices.Equal(l.logs[:len(earlier.logs)], earlier.logs)
}

// reach returns the last index that the log objects lead to from the state at index, without a gap.
func (l listing) reach(index uint64) uint64 {
	for _, o := range l.logs {
		if o.first > index+1 {
			break
		}
		index = max(index, o.last)
	}
	return index
}

// end returns the highest index in any object.
func (l listing) end() (index uint64) {
	for _, b := range l.bases {
		index = max(index, b.index)
	}
	for _, o := range l.logs {
		index = max(index, o.last)
	}
	return index
}

// unneeded returns the objects that the two newest bases do not need: all older bases, and the log objects that have no entry
// after the second newest base.
func (l listing) unneeded() listing {
	secondNewest := len(l.bases) - 2
	if secondNewest < 0 {
		return listing{}
	}
	needed := func(o logName) bool { return o.last > l.bases[secondNewest].index }
	return listing{bases: l.bases[:secondNewest], logs: slices.DeleteFunc(slices.Clone(l.logs), needed)}
}

func (l listing) empty() bool { return len(l.bases)+len(l.logs) == 0 }

// start returns the index before which the objects contain neither a state nor an entry.
func (l listing) start() uint64 {
	if len(l.bases) == 0 {
		return 0
	}
	if len(l.logs) == 0 {
		return l.bases[0].index
	}
	return min(l.bases[0].index, l.logs[0].first-1)
}
