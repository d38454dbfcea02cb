package fsm

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A state that came from an export has the records of a deleted run for its forks, but no head. After the last fork is
// deleted, the next export must not have them. Nothing would ever remove them from the state that it becomes.
func TestExportAfterTheLastForkOfARestoredRun(t *testing.T) {
	t.Parallel()
	m, next := open(t, ""), open(t, "")
	defer m.close(t)
	defer next.close(t)
	m.addTurn(t, "r", "erased")
	m.do(t, &command.CreateStream{Name: "fork", Fork: &command.Fork{Source: "r", OfRun: true}}, command.DeleteRun{Run: "r"})
	m.flushNow(t)
	next.restoreFrom(t, m)
	if next.copyKeys(t) == 0 {
		t.Fatal("the fork has lost its source")
	}
	next.do(t, command.DeleteStream{Name: "fork"})
	next.flushNow(t)
	m.restoreFrom(t, next)
	if n := m.copyKeys(t); n != 0 {
		t.Errorf("the export has %d keys of the deleted run", n)
	}
}

// A large flush removes the pointers of deleted runs before their heads. A paused read must not see the state between.
func TestPausedReadDuringALargeDeletion(t *testing.T) {
	t.Parallel()
	m, _ := archiving(t)
	m.addTurn(t, "r", "text")
	m.archiveAll(t)
	s := must(m.state.ReadRun("r"))
	defer s.Close()
	s.Pause()
	read := make(chan error, 1)
	err := m.state.Store.InParts(func() error {
		err := m.state.Store.Put(stored.LogKey(stored.KeyPointer, s.SID), nil)
		go func() { _, err := s.Record(t.Context(), 0); read <- err }()
		select {
		case early := <-read:
			read <- early
		case <-time.After(50 * time.Millisecond): // the read waits, or it is late. Both give the same result
		}
		return errors.Join(err, m.state.Store.Remove([][]byte{stored.LogKey(stored.KeyHead, s.SID)}))
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := <-read; !errors.Is(err, event.ErrRunDeleted) {
		t.Errorf("got %v, want that the run is deleted", err)
	}
}

// The result of a pack does not depend on whether its runs, their deletions and their pointers are in memory or on disk.
func TestPackOfRunsOnDisk(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	for i := range 6 {
		m.addTurn(t, event.RunID(fmt.Sprint("r", i)), "text")
	}
	runs := m.waiting(t)
	first, all := m.upload(t, runs[:3]), m.upload(t, append(runs[4:], runs[:4]...))
	m.do(t, first, command.DeleteRun{Run: "r0"}, command.DeleteRun{Run: "r3"})
	m.flushNow(t)
	restored := openWith(t, "", packs)
	defer restored.close(t)
	restored.restoreFrom(t, m)
	for _, m := range []*machine{m, restored} {
		m.do(t, command.DeleteRun{Run: "r1"}, command.DeleteRun{Run: "r4"}, all)
		if got := m.runsOf(t, all.Pack); len(got) != 2 || got[0].ID != "r5" || got[1].ID != "r2" || m.Archive().Packs != 1 {
			t.Errorf("the pack has %+v; %+v", got, m.Archive())
		}
	}
	if a, b := m.sums(t), restored.sums(t); a != b {
		t.Errorf("the nodes differ: %x, %x", a, b)
	}
}
