package trimming

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func logUpTo(t *testing.T, last uint64) *Log {
	t.Helper()
	l := NewLog(raft.NewInmemStore())
	for i := uint64(1); i <= last; i++ {
		if err := l.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func TestTrimKeepsWhatIsNeeded(t *testing.T) {
	t.Parallel()
	l := logUpTo(t, 20)
	if err := l.DeleteRange(1, 10); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		needed, first uint64
		done          bool
	}{{0, 1, false}, {5, 5, false}, {10, 10, false}, {18, 11, true}} {
		done := l.Trim(func() uint64 { return c.needed })
		if first, _ := l.FirstIndex(); first != c.first || done != c.done {
			t.Errorf("entry %d is needed: the log begins at %d, done: %t", c.needed, first, done)
		}
	}
}

// An idle node takes a snapshot between the one that it has received and the leader's next entry.
func TestReplacedEntriesConflictUntilTheNextEntry(t *testing.T) {
	t.Parallel()
	l := logUpTo(t, 20)
	var entry raft.Log
	if err := errors.Join(l.DeleteRange(1, 20), l.DeleteRange(0, 5), l.GetLog(15, &entry)); err != nil || entry.Term != 0 {
		t.Errorf("a replaced entry: %+v, %v", entry, err)
	}
	if err := l.StoreLog(&raft.Log{Index: 11, Term: 2}); err != nil {
		t.Fatal(err)
	}
	if err := l.GetLog(15, &entry); err != raft.ErrLogNotFound {
		t.Errorf("after the next entry: %v", err)
	}
}
