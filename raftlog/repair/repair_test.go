package repair

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
)

// loneDir returns the directory of a node that knows no other nodes.
func loneDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if _, err := datadir.Claim(dir, "n1", logstore.WAL); err != nil {
		t.Fatal(err)
	}
	s, err := logstore.Open(filepath.Join(dir, "raft"), logstore.WAL, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Votes.SetTerm(3), s.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// A single node has no other node to ask. If the damage is not certain, it tries to open the data again.
func TestRepairAlone(t *testing.T) {
	dir := loneDir(t)
	cfg := Config{Dir: dir, NodeID: "n1", DropState: func() error { t.Error("dropped the state"); return nil }}
	if _, err := damage.Condemn(dir, stored.ErrDamaged); err != nil {
		t.Fatal(err)
	}
	if err := Run(t.Context(), cfg); !errors.Is(err, ErrNoPeers) {
		t.Errorf("repaired: %v", err)
	}
	if err := damage.Absolve(dir); err != nil {
		t.Fatal(err)
	}
	for range 2 { // processes that die
		if _, err := damage.Opening(dir, damage.State); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := damage.Opening(dir, damage.State); !errors.Is(err, damage.ErrState) {
		t.Fatalf("opened once more: %v", err)
	}
	if err := Run(t.Context(), cfg); err != nil {
		t.Errorf("a suspicion: %v", err)
	}
	if opened, err := damage.Opening(dir, damage.State); err != nil {
		t.Error(err)
	} else {
		opened()
	}
}

// If no other node can replace a state that is marked as damaged, it is kept only if it is complete and matches the log.
func TestFalseAlarm(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		markedBy []error
		applied  uint64
		unsound  error
		kept     bool
	}{
		"sound":                        {markedBy: []error{stored.ErrDamaged}, kept: true},
		"damaged":                      {markedBy: []error{stored.ErrDamaged}, unsound: stored.ErrDamaged},
		"ahead of the log":             {markedBy: []error{stored.ErrDamaged}, applied: 5},
		"diverged":                     {markedBy: []error{damage.ErrDiverged}},
		"diverged, then found damaged": {markedBy: []error{damage.ErrDiverged, stored.ErrDamaged}},
		"a log":                        {markedBy: []error{damage.ErrLog}},
	} {
		dir := loneDir(t)
		for _, err := range c.markedBy {
			if _, err := damage.Condemn(dir, err); err != nil {
				t.Fatal(err)
			}
		}
		err := Run(t.Context(), Config{
			Dir: dir, NodeID: "n1",
			DropState:   func() error { t.Errorf("%s: dropped the state", name); return nil },
			VerifyState: func(context.Context) (uint64, error) { return c.applied, c.unsound },
		})
		if c.kept && err != nil || !c.kept && !errors.Is(err, ErrNoPeers) {
			t.Errorf("%s: %v", name, err)
		}
		if d, err := damage.Noted(dir); err != nil || (d == nil) != c.kept {
			t.Errorf("%s: the note is %+v, %v", name, d, err)
		}
	}
}
