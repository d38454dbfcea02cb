package logstore

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/raftlog/damage"
)

// Term and vote survive a restart. If both copies are gone, the node knows that it has no history.
func TestVotes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	v, err := OpenVotes(dir)
	if err != nil || v.Known() {
		t.Fatalf("in a new directory: known %t, %v", v.Known(), err)
	}
	if err := errors.Join(v.SetTerm(7), v.Set([]byte("LastVoteCand"), []byte("n2"))); err != nil {
		t.Fatal(err)
	}
	if v, err = OpenVotes(dir); err != nil {
		t.Fatal(err)
	}
	term, err := v.Term()
	vote, err2 := v.Get([]byte("LastVoteCand"))
	if !v.Known() || term != 7 || string(vote) != "n2" || err != nil || err2 != nil {
		t.Errorf("known %t, term %d, vote %q, %v, %v", v.Known(), term, vote, err, err2)
	}
	for _, path := range (durable.Twins{Path: filepath.Join(dir, "vote")}).Files() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	if v, err = OpenVotes(dir); err != nil || v.Known() {
		t.Errorf("both copies are gone: known %t, %v", v.Known(), err)
	}
}

// A damaged end of the log looks like a write that was cut short. The mark shows the difference. If Raft itself
// removes entries, this is not damage.
func TestLogThatLostItsEnd(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{WAL, Bolt} {
		dir := t.TempDir()
		log, err := OpenLog(dir, kind, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for i := range uint64(10) {
			if err := log.StoreLog(&raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop}); err != nil {
				t.Fatal(err)
			}
		}
		if err := log.DeleteRange(9, 10); err != nil { // a conflict with a new leader
			t.Fatal(err)
		}
		if err := log.Check(0); err != nil {
			t.Errorf("%s: after a conflict: %v", kind, err)
		}
		if err := log.closableLog.DeleteRange(8, 8); err != nil { // without a change of the mark
			t.Fatal(err)
		}
		if err := log.Check(0); !errors.Is(err, damage.ErrLog) {
			t.Errorf("%s: without its last entry: %v", kind, err)
		}
		if err := log.Check(8); err != nil {
			t.Errorf("%s: a snapshot has that entry: %v", kind, err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Terms never go back in a log. But bbolt keeps entries that a received snapshot replaced, and the last ones can come
// from a leader that no majority followed.
func TestTermsBehindASnapshot(t *testing.T) {
	t.Parallel()
	log, err := OpenLog(t.TempDir(), Bolt, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for i, term := range []uint64{1, 5, 4, 6} {
		if err := log.StoreLog(&raft.Log{Index: uint64(i) + 1, Term: term, Type: raft.LogNoop}); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Check(2); err != nil {
		t.Errorf("with a snapshot of entry 2: %v", err)
	}
	if err := log.Check(1); !errors.Is(err, damage.ErrLog) {
		t.Errorf("without it: %v", err)
	}
}

// Entries without their own checksum are sealed, and no entry can replace another.
func TestSealedEntries(t *testing.T) {
	t.Parallel()
	log, err := OpenLog(t.TempDir(), Bolt, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	l := raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: []byte("members")}
	if err := log.StoreLog(&l); err != nil {
		t.Fatal(err)
	}
	var got raft.Log
	if err := log.GetLog(1, &got); err != nil || string(got.Data) != "members" || got.Extensions != nil {
		t.Fatalf("%+v, %v", got, err)
	}
	for name, change := range map[string]func(*raft.Log){
		"data": func(l *raft.Log) { l.Data = []byte("nembers") },
		"term": func(l *raft.Log) { l.Term = 2 },
		"type": func(l *raft.Log) { l.Type = raft.LogNoop },
	} {
		bad := l
		bad.Extensions = sealOf(&l)
		change(&bad)
		if err := log.closableLog.StoreLog(&bad); err != nil {
			t.Fatal(err)
		}
		if err := log.GetLog(1, &got); !errors.Is(err, damage.ErrLog) {
			t.Errorf("another %s: %v", name, err)
		}
	}
}
