package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
)

// endedRuns creates the ended runs r0 to r<n-1> in one thread.
func (m *machine) endedRuns(t tb, n int) {
	t.Helper()
	for i := range n {
		id := event.RunID(fmt.Sprint("r", i))
		m.do(t, batch(t, id, inThread(id), custom(i), finished))
	}
}

// due returns the runs that the leader would purge.
func (m *machine) due(t tb) (ids []event.RunID, unreadable []error) {
	t.Helper()
	m.flushNow(t)
	m.indexAll(t)
	due, unreadable := m.Overdue(100)
	for _, c := range due {
		ids = append(ids, c.(command.PurgeRun).Run)
	}
	return ids, unreadable
}

// purgeDue purges these runs, as the leader does.
func (m *machine) purgeDue(t tb) {
	t.Helper()
	ids, _ := m.due(t)
	for _, id := range ids {
		if r := m.do(t, command.PurgeRun{Run: id, Newer: 1 << 40})[0]; r.Refusal != nil {
			t.Fatalf("%s: %v", id, r.Refusal)
		}
	}
}

func keepRuns(n int64) command.SetRetention {
	return command.SetRetention{MaxRuns: &n}
}

// TestRetentionIsAsked: nothing is purged without a setting. If retention is not used, the stored formats are the same
// as in older builds.
func TestRetentionIsAsked(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	m.endedRuns(t, 5)
	if ids, _ := m.due(t); len(ids) > 0 {
		t.Fatalf("%v are due", ids)
	}
	version := func(key []byte) (v byte) {
		err := m.state.Store.View(func(txn *badger.Txn) error {
			value, err := badgerdb.Get(txn, key)
			v = value[0]
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	r, err := m.state.ReadRun("r0")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if mv, hv := version(stored.MetaKey), version(stored.LogKey(stored.KeyHead, r.SID)); mv != stored.MetaVersion || hv != stored.HeadVersion {
		t.Fatalf("meta of version %d, head of version %d", mv, hv)
	}
}

// TestRetentionSurvives: after a restart, a restore, and the loss of the index, the same runs must be purged as before.
func TestRetentionSurvives(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.endedRuns(t, 6)
	m.do(t, keepRuns(3), command.PatchRun{Run: "r1", Retain: &command.RetainPatch{Ms: new(event.RetainForever)}},
		command.PatchRun{Run: "r5", Retain: &command.RetainPatch{Ms: new(int64(0))}})
	check := func(m *machine, where string) {
		t.Helper()
		if ids, unreadable := m.due(t); fmt.Sprint(ids) != "[r5 r0]" || len(unreadable) > 0 {
			t.Fatalf("%s: %v are due, %v", where, ids, unreadable)
		}
	}
	check(m, "at once")
	m.close(t)
	m = open(t, dir)
	check(m, "reopened")
	var export bytes.Buffer
	if _, err := m.Export(t.Context(), &export); err != nil {
		t.Fatal(err)
	}
	other := open(t, "")
	defer other.close(t)
	if err := other.Restore(io.NopCloser(&export)); err != nil {
		t.Fatal(err)
	}
	check(other, "restored")
	keys, err := m.state.Store.AppendKeys(nil, []byte{stored.KeyEnded}, 100)
	if err == nil {
		err = m.state.Store.Remove(keys) // a state of before there was an index
	}
	if err != nil || len(keys) < 6 {
		t.Fatal(keys, err)
	}
	m.close(t)
	m = open(t, dir)
	defer m.close(t)
	check(m, "indexed anew")
	m.purgeDue(t)
	if runs, err := m.ThreadRuns(t.Context(), "t"); err != nil || fmt.Sprint(runs) != "[r1 r2 r3 r4]" {
		t.Fatalf("left are %v, %v", runs, err)
	}
}

// TestRestoredClusterPurgesNothing: a restored cluster purges nothing until its retention is set, because the runs in a
// backup can be much too old.
func TestRestoredClusterPurgesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.endedRuns(t, 4)
	m.do(t, keepRuns(2), command.PatchRun{Run: "r3", Retain: &command.RetainPatch{Ms: new(int64(0))}})
	m.do(t, command.Refound{ClusterID: "new"})
	for range 2 {
		if ids, _ := m.due(t); len(ids) > 0 || !m.Retention().Suspended {
			t.Fatalf("%v are due; %+v", ids, m.Retention())
		}
		if r := m.do(t, command.PurgeRun{Run: "r3"})[0]; !errors.Is(r.Refusal, event.ErrStaleVerdict) {
			t.Fatalf("%+v", r)
		}
		m.close(t)
		m = open(t, dir)
	}
	defer m.close(t)
	m.do(t, keepRuns(2))
	if ids, _ := m.due(t); fmt.Sprint(ids) != "[r3 r0]" {
		t.Fatalf("%v are due", ids)
	}
}

// TestPurgedRunSaysSo: a request for a purged run gets the result that the run was purged, also after a restart.
func TestPurgedRunSaysSo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.endedRuns(t, 3)
	m.do(t, command.DeleteRun{Run: "r0"}, keepRuns(1))
	m.purgeDue(t)
	for _, where := range []string{"at once", "reopened"} {
		for id, purged := range map[event.RunID]bool{"r0": false, "r1": true} {
			_, err := m.Run(t.Context(), id)
			_, err2 := m.Records(t.Context(), id, 1, 10, 1000)
			r := m.do(t, batch(t, id, custom(1)))[0]
			for _, err := range []error{err, err2, asError(r.Refusal)} {
				if gone := (*event.RunDeleted)(nil); !errors.As(err, &gone) || gone.Purged != purged {
					t.Fatalf("%s: %s: %v", where, id, err)
				}
			}
		}
		m.flushNow(t)
		m.close(t)
		m = open(t, dir)
	}
	m.close(t)
}

// TestThreadReadersHearOfGaps: if a run is purged that a thread's reader has not read completely, the reader gets an
// error. A reader that has read it, or that starts now, gets none.
func TestThreadReadersHearOfGaps(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.endedRuns(t, 5) // of 3 events each
	m.do(t, command.PatchRun{Run: "r0", Retain: &command.RetainPatch{Ms: new(event.RetainForever)}}, keepRuns(1))
	m.purgeDue(t) // r1, r2, r3
	at := func(ordinal, offset int) event.ThreadCursor {
		return event.ThreadCursor{Ordinal: event.Ordinal(ordinal), Offset: event.Offset(offset)}
	}
	for _, where := range []string{"at once", "reopened"} {
		for _, c := range []struct{ after, gap, next event.ThreadCursor }{
			{at(0, 1), event.ThreadCursor{}, at(0, 3)}, // the rest of r0 first
			{at(0, 3), at(1, 0), at(4, 0)},
			{at(1, 2), at(1, 2), at(4, 0)},
			{at(2, 3), at(3, 0), at(4, 0)},
			{at(3, 3), event.ThreadCursor{}, at(4, 3)}, // has seen all of it
			{at(4, 0), event.ThreadCursor{}, at(4, 3)},
			{at(0, 0), event.ThreadCursor{}, at(4, 3)}, // the beginning is what there is
		} {
			page, err := m.ThreadRecords(t.Context(), "t", c.after, 100, 1<<20)
			if c.gap == (event.ThreadCursor{}) {
				if err != nil || page.Next != c.next {
					t.Errorf("%s: after %s: up to %s, %v", where, c.after, page.Next, err)
				}
				continue
			}
			if purged := (*event.ThreadPurged)(nil); !errors.As(err, &purged) || purged.After != c.gap || purged.Next != c.next {
				t.Errorf("%s: after %s: %v", where, c.after, err)
			}
		}
		m.close(t)
		m = open(t, dir)
	}
	m.close(t)
}

// TestDamagedRunBlocksNoPurge: a run that cannot be read is reported, and the others are purged.
func TestDamagedRunBlocksNoPurge(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.endedRuns(t, 4)
	m.do(t, keepRuns(1))
	if ids, _ := m.due(t); fmt.Sprint(ids) != "[r0 r1 r2]" {
		t.Fatalf("%v are due", ids)
	}
	r, err := m.state.ReadRun("r1")
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	if err := m.state.Store.Update(func(txn *badger.Txn) error { return txn.Set(stored.LogKey(stored.KeyHead, r.SID), []byte("damaged")) }); err != nil {
		t.Fatal(err)
	}
	m.close(t)
	fatal := make(chan error, 1)
	again, err := Open(Config{Dir: dir, FlushInterval: time.Hour, FlushTimeout: await.Limit, Fatal: func(err error) { fatal <- err }})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	m = &machine{Machine: again}
	ids, unreadable := m.due(t)
	if fmt.Sprint(ids) != "[r0 r2]" || len(unreadable) != 1 || !errors.Is(unreadable[0], stored.ErrDamaged) || !strings.Contains(unreadable[0].Error(), "r1") {
		t.Fatalf("%v are due, %v", ids, unreadable)
	}
	if err := <-fatal; !errors.Is(err, stored.ErrDamaged) {
		t.Fatal(err)
	}
}

// TestShortTermOvertakesLongOne: the search has stopped at a run that is due in an hour. Then a run ends that is due at once.
func TestShortTermOvertakesLongOne(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	for _, c := range []struct {
		id   event.RunID
		ms   int64
		want string
	}{{"long", 3_600_000, "[]"}, {"short", 0, "[short]"}, {"next", 0, "[next]"}} {
		m.do(t, command.CreateRun{Run: c.id, Thread: "t", RetainMs: &c.ms}, batch(t, c.id, inThread(c.id), finished))
		if ids, unreadable := m.due(t); fmt.Sprint(ids) != c.want || len(unreadable) > 0 {
			t.Fatalf("after %s, %v are due, %v", c.id, ids, unreadable)
		}
		m.purgeDue(t)
	}
}
