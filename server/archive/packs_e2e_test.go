//go:build e2e

package archive_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/raftlog/offline"
	"github.com/runlog/runlog/server"
	"github.com/runlog/runlog/server/archive/backup"
)

func TestFullPackMovesAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.on(event.KeepLocalForever)
		await.Pass(time.Second)
		const writers = 100
		var writing sync.WaitGroup
		node := c.Node(c.Leader())
		for w := range writers {
			writing.Go(func() {
				for i := range command.MaxPackRuns/writers + 1 {
					id := event.RunID(fmt.Sprint(w, "-", i))
					for _, cmd := range []command.Command{
						command.CreateRun{Run: id, Thread: event.ThreadID(id), Grammar: event.GrammarLenient},
						&command.Append{Run: id, Events: []event.Event{runError}},
					} {
						if r, err := node.Propose(t.Context(), cmd); err != nil || r.Refusal != nil {
							t.Error(err, r.Refusal)
						}
					}
				}
			})
		}
		writing.Wait()
		await.Pass(2 * time.Second)
		if s := c.status(); s.Packs != 1 || s.ArchivedRuns != command.MaxPackRuns || s.WaitingRuns != writers {
			t.Errorf("%+v, want one full pack", s)
		}
		c.awaitPacked()
	})
}

func TestRestoredClusterCopiesPacks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		old := start(t, faultybucket.New(), never, nil)
		for _, ids := range [][]string{{"a", "deleted"}, {"b"}} {
			old.end(ids...)
			old.on(0)
			old.awaitDropped()
		}
		var first command.PackID // the first to be copied
		must(t, old.Node(old.Leader()).State.EachPack(t.Context(), func(p fsm.Pack) error { first = cmp.Or(first, p.ID); return nil }))
		old.delete("deleted")
		old.awaitStatus("backup", func(s event.ArchiveStatus) bool { return s.BackupLagMs == 0 })
		oldFolder, oldKeys := old.folder(), old.keys("")
		file, err := os.Create(filepath.Join(t.TempDir(), "backup"))
		must(t, err)
		defer file.Close()
		_, err = backup.Replay(t.Context(), old.source(), 0, file)
		must(t, err)
		for i := range 3 {
			old.Stop(i)
		}

		old.bucket.ResetCounts()
		old.bucket.SetFault(failing(faultybucket.Put, "packs/"))
		restore := func(_ int, cfg *testcluster.Config) {
			info, _, err := fsm.RestoreBackup(t.Context(), file, fsm.Config{Dir: filepath.Join(cfg.Dir, "state"), Fatal: func(error) {}})
			must(t, err)
			must(t, offline.Seed(offline.SeedConfig{
				Dir: cfg.Dir, NodeID: cfg.ID, LogStore: "wal", Members: server.RaftMembers(cfg.Bootstrap), ClusterID: "restored",
				Index: info.Index, Term: info.Term,
			}))
		}
		c := start(t, old.bucket, never, restore)
		c.transcripts = old.transcripts
		c.awaitProblem(event.CodeArchiveUnavailable)
		if s := c.status(); s.InheritedPacks != 2 {
			t.Errorf("%+v, want two inherited packs", s)
		}
		c.bucket.SetFault(failing(faultybucket.Get, oldFolder+"packs/"+first.Name()))
		c.awaitStatus("copy of the later pack", func(s event.ArchiveStatus) bool { return s.InheritedPacks == 1 })
		c.bucket.SetFault(nil)
		c.awaitStatus("copies", func(s event.ArchiveStatus) bool { return s.InheritedPacks == 0 })
		c.awaitTidy()
		if n := c.bucket.Count(faultybucket.Put, oldFolder) + c.bucket.Count(faultybucket.Delete, oldFolder); n > 0 {
			t.Errorf("%d writes to the folder of the old cluster", n)
		}
		for _, key := range oldKeys {
			c.bucket.SetObject(key, nil)
		}
		c.checkReads()
		c.verify()

		// The same file is restored again. The folder of the first restore has the only copies now.
		for i := range 3 {
			c.Stop(i)
		}
		c.bucket.ResetCounts()
		again := start(t, c.bucket, never, restore)
		must(t, again.trySet(event.ArchiveChange{Enabled: new(true), TakeOver: true}))
		if s := again.status(); s.Problem != event.CodeArchiveConflict || !strings.Contains(s.ProblemDetail, "only copy") || again.writes() > 0 {
			t.Errorf("after a take-over: %d writes, and %+v", again.writes(), s)
		}
	})
}
