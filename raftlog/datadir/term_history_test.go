package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Term 2 ends with entry 10, and term 5 follows. The history lacks what came between that and term 9.
var history = TermHistory{
	{Term: 5, After: Position{Index: 10, Term: 2}, Digest: 1},
	{Term: 9, After: Position{Index: 30, Term: 7}, Digest: 2},
}

func TestHistoryAdmitsWhatItCannotRuleOut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		entry    Position
		admitted bool
	}{
		"no entry":                     {Position{}, true},
		"before the history":           {Position{Index: 3, Term: 1}, true},
		"the last entry of a term":     {Position{Index: 10, Term: 2}, true},
		"in a gap":                     {Position{Index: 20, Term: 6}, true},
		"after the history":            {Position{Index: 99, Term: 12}, true},
		"after the end of its term":    {Position{Index: 11, Term: 2}, false},
		"before the start of its term": {Position{Index: 10, Term: 5}, false},
		"of a term without entries":    {Position{Index: 12, Term: 4}, false},
	} {
		if got := history.Admits(c.entry); got != c.admitted {
			t.Errorf("%s: admitted: %v", name, got)
		}
	}
}

func TestHistoryKeepsTheLatestTerms(t *testing.T) {
	t.Parallel()
	var starts TermHistory
	for i := range uint64(termsKept) {
		starts = append(starts, TermStart{Term: 9 + i})
	}
	if got := history.With(starts...); !slices.Equal(got, starts) {
		t.Errorf("%d starts, from %+v on", len(got), got[0])
	}
}

// A wrong history could stop a healthy node.
func TestDamagedHistoryIsEmpty(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "raft"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := history.Write(dir); err != nil {
		t.Fatal(err)
	}
	stored, err := os.ReadFile(termsPath(dir))
	if got := ReadTermHistory(dir); err != nil || !slices.Equal(got, history) {
		t.Fatalf("read %+v, %v", got, err)
	}
	for i := range stored {
		changed := slices.Clone(stored)
		changed[i] ^= 1
		for _, damaged := range [][]byte{changed, stored[:i]} {
			if err := os.WriteFile(termsPath(dir), damaged, 0o640); err != nil {
				t.Fatal(err)
			}
			if got := ReadTermHistory(dir); len(got) > 0 {
				t.Fatalf("after damage at byte %d: %+v", i, got)
			}
		}
	}
}
