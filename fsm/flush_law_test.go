package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/tier"
)

// The state depends only on the log. These laws give a follower the log of a leader, with commands of all kinds. The follower
// flushes, crashes or restores a snapshot in between.

// follow applies the leader's last entry. The results and the state hash must be those of the leader.
func (m *machine) follow(t tb, l *leader, c committed) {
	t.Helper()
	results := m.Apply(c.Log)
	_, want := l.StateHash()
	if _, hash := m.StateHash(); hash != want || !reflect.DeepEqual(results, c.results) {
		t.Fatalf("%v\nleader:   %016x %s\nfollower: %016x %s", c, want, asJSON(c.results), hash, asJSON(results))
	}
}

// requireStateOf compares the results of all readers, and all that is stored.
func (m *machine) requireStateOf(t tb, l *leader) {
	t.Helper()
	m.requireReadsOf(t, l)
	if got, want := m.sums(t), l.sums(t); got != want {
		t.Fatalf("the follower has %x, and the leader %x", got, want)
	}
	if _, err := m.state.Store.Prove(func(int) error { return nil }); err != nil {
		t.Fatal(err)
	}
}

func TestStateIsTheSameWheneverFlushed(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		m := l.follower("")
		defer m.close(t)
		for c := range l.draw(t, 300) {
			if m.follow(t, l, c); rapid.IntRange(0, 3).Draw(t, "flush?") == 3 {
				m.flushNow(t)
			}
		}
		m.requireStateOf(t, l)
	})
}

// After a crash, Raft gives the follower the whole log again. Raft's own entries are part of it.
func TestReplayAfterCrash(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	dirs := tempDirs(t)
	checkLogs(t, func(t *rapid.T, l *leader) {
		dir := dirs()
		m := l.follower(dir)
		defer func() { m.close(t) }()
		crashes := drawIndexes(t, 200, "crashes")
		for c := range l.draw(t, 200) {
			m.follow(t, l, c)
			if slices.Contains(crashes, c.Index) {
				m.crash(t)
				m = l.follower(dir)
				m.ApplyBatch(l.log)
				m.requireReadsOf(t, l)
			}
			if rapid.IntRange(0, 9).Draw(t, "configuration?") == 9 {
				own := []*raft.Log{{Index: c.Index + 1, Term: 1, Type: raft.LogConfiguration}}
				l.log = append(l.log, own...)
				l.ApplyBatch(own)
				m.ApplyBatch(own)
			}
			if rapid.IntRange(0, 9).Draw(t, "flush?") == 9 {
				m.flushNow(t)
			}
		}
		m.requireStateOf(t, l)
	})
}

// The follower misses some entries, and gets a snapshot instead.
func TestSnapshotAnywhere(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		m := l.follower("")
		defer m.close(t)
		snapshots, missed := drawIndexes(t, 250, "snapshots"), rapid.Uint64Range(0, 20).Draw(t, "missed")
		for c := range l.draw(t, 300) {
			switch {
			case slices.Contains(snapshots, c.Index):
				chores := newMaintenance(&l.flusher)
				for l.flushNow(t); rapid.Bool().Draw(t, "chore?"); {
					chores.Work()
				}
				m.restoreFrom(t, l.machine)
				m.ApplyBatch(l.log) // it skips what the snapshot has
				m.requireStateOf(t, l)
			case m.Applied() == c.Index-1 && !slices.Contains(snapshots, c.Index+missed):
				m.follow(t, l, c)
			}
		}
		m.ApplyBatch(l.log)
		m.requireStateOf(t, l)
	})
}

// drawIndexes draws one index from each third of a log.
func drawIndexes(t *rapid.T, entries uint64, label string) (indexes []uint64) {
	for third := range uint64(3) {
		indexes = append(indexes, third*entries/3+rapid.Uint64Range(1, entries/3).Draw(t, label))
	}
	return indexes
}

// The follower writes its flushes a few keys at a time, and always clears its cache.
func TestHalfAFlushIsNotSeen(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		m := l.follower("")
		defer m.close(t)
		var rest []stored.Pair // of the flush under way
		for c := range l.draw(t, 120) {
			m.follow(t, l, c)
			if rest = m.flushSome(t, rest, rapid.IntRange(0, 20).Draw(t, "keys")); rapid.IntRange(0, 5).Draw(t, "read?") == 5 {
				m.requireReadsOf(t, l)
			}
		}
	})
}

// namesAtOnce moves the keys of the index of names to the end of a flush, and into one part. The lookup of a forgotten id
// compares them with the index, and a node always replaces its view and its index together.
func namesAtOnce(pairs []stored.Pair, n int) ([]stored.Pair, int) {
	var names, others []stored.Pair
	head := stored.ThreadHeadKey(stored.Fingerprint{})
	for _, p := range pairs {
		if p.Key[0] == stored.KeyName || p.Key[0] == head[0] && len(p.Key) == len(head) || p.Key[0] == stored.MetaKey[0] {
			names = append(names, p)
		} else {
			others = append(others, p)
		}
	}
	if n > len(others) {
		n = len(pairs)
	}
	return append(others, names...), n
}

// flushSome writes the next n keys of a flush, or starts one, and clears the machine's cache.
func (m *machine) flushSome(t tb, rest []stored.Pair, n int) []stored.Pair {
	t.Helper()
	m.state.Mu.Lock()
	defer m.state.Mu.Unlock()
	if len(rest) == 0 {
		m.state.Cut()
		l := &stored.LargeFlush{}
		w := stored.Writer{To: l, Packer: m.state.Store.Packer}
		w.Overlay(m.state.Frozen)
		rest = l.Pairs
	}
	n = min(n, len(rest))
	if m.state.Frozen.Meta.Forgetting.Cycle > 0 {
		rest, n = namesAtOnce(rest, n)
	}
	err := m.state.Store.Update(func(txn *badger.Txn) error {
		for _, p := range rest[:n] {
			if p.Deleted {
				if err := txn.Delete(p.Key); err != nil {
					return err
				}
			} else if err := txn.Set(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	now := stored.NewStoreView(m.state.Store)
	if rest = rest[n:]; len(rest) == 0 {
		m.state.Frozen.Written = now
		names, err := m.state.WrittenNames(m.state.Frozen)
		if err != nil {
			t.Fatal(err)
		}
		m.state.Drop(names)
	} else {
		m.state.Latest.Retire()
		m.state.Latest = now
	}
	m.state.ResetCaches(0)
	m.projections.Reset()
	return rest
}
