package backup

import (
	"bytes"
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/server/archive/tables"
)

// pack moves a run to a new pack, as the leader does, and returns the pack's key.
func (c *cluster) pack(sid event.SID) string {
	c.t.Helper()
	var content bytes.Buffer
	w := c.state.NewPackWriter(&content)
	must(c.t, w.Add(c.t.Context(), sid))
	cmd, err := w.Finish(command.PackID{Cluster: clusterID, Term: c.term, Number: c.index})
	must(c.t, err)
	key := path.Join(clusterID, packFolder, cmd.Pack.Name())
	c.bucket.SetObject(key, content.Bytes())
	c.commit(cmd)
	c.work(1)
	return key
}

// endedRun switches the archive on and writes a run.
func (c *cluster) endedRun(text string) event.SID {
	c.t.Helper()
	c.commit(command.SetArchive{Enabled: new(true)})
	c.start()
	c.write(text)
	waiting, err := c.state.WaitingRuns(c.t.Context(), 1)
	must(c.t, err)
	return waiting[0].SID
}

func TestPacksAndTables(t *testing.T) {
	tier.Long(t)
	withCluster(t, func(t *testing.T, c *cluster) {
		const text = "the text of an archived run"
		pack := c.pack(c.endedRun(text))
		c.round()
		c.round()
		if got := c.holders(text); len(got) != 1 || got[0] != pack {
			t.Errorf("the archived events are in %v", got)
		}
		files, err := tables.NewWriter().Close()
		must(t, err)
		table := path.Join(clusterID, tables.Keys(c.state.LogTime(), "1-1")[0])
		c.bucket.SetObject(table, files[0])
		if r := c.verifies(); r.Packs != 1 || r.Tables != 1 {
			t.Errorf("report: %+v", r)
		}
		c.flip(pack)
		c.reports(pack)
		c.flip(pack)
		c.bucket.SetObject(table, files[0][:len(files[0])-1])
		c.reports(table)
		must(t, c.bucket.Delete(t.Context(), table))
		must(t, c.bucket.Delete(t.Context(), pack))
		c.reports(pack)
		if r, err := Verify(t.Context(), c.source()); err != nil || len(r.LostRuns) != 1 || len(r.LostRuns[pack]) != 1 || r.LostRuns[pack][0].ID != "r1" {
			t.Errorf("the lost runs are %+v: %v", r.LostRuns, err)
		}
	})
}

// tables writes the table files of a pack, and returns their keys.
func (c *cluster) tables(pack string) (keys []string) {
	c.t.Helper()
	files, err := tables.NewWriter().Close()
	must(c.t, err)
	for i, key := range tables.Keys(c.state.LogTime(), path.Base(pack)) {
		keys = append(keys, path.Join(clusterID, key))
		c.bucket.SetObject(keys[i], files[i])
	}
	return keys
}

// nextRun writes a run after [cluster.endedRun].
func (c *cluster) nextRun() event.SID {
	c.t.Helper()
	c.write("text")
	waiting, err := c.state.WaitingRuns(c.t.Context(), 1)
	must(c.t, err)
	return waiting[0].SID
}

func TestMissingTableFile(t *testing.T) {
	tier.Long(t)
	withCluster(t, func(t *testing.T, c *cluster) {
		first := c.endedRun("text")
		older, newest := c.pack(first), c.pack(c.nextRun())
		remove := func(key string) { must(t, c.bucket.Delete(t.Context(), key)) }
		c.tables(newest)

		// The files of an older pack must exist, but a new leader gets the time to write them.
		var leader sync.WaitGroup
		leader.Go(func() {
			time.Sleep(tablesWithin / 2)
			c.tables(older)
		})
		if r := c.verifies(); r.Tables != 2*tables.Count || len(r.Notes) > 0 {
			t.Errorf("report: %+v", r)
		}
		leader.Wait()

		// The leader writes the files of the newest pack in order.
		files := c.tables(newest)
		remove(files[tables.Count-1])
		if r := c.verifies(); len(r.Notes) != 1 || !strings.Contains(r.Notes[0], files[tables.Count-1]) {
			t.Errorf("notes: %q", r.Notes)
		}
		remove(c.tables(newest)[0])
		c.reports(files[0])

		c.tables(newest)
		files = c.tables(older)
		remove(files[tables.Count-1])
		c.reports(files[tables.Count-1])

		// The leader has deleted the file because it replaces the pack. The first replay does not show this yet.
		leader.Go(func() {
			time.Sleep(time.Second)
			c.pack(first)
		})
		r, err := Verify(t.Context(), c.source())
		leader.Wait()
		if err != nil || len(r.Problems) > 0 {
			t.Errorf("%v, %q", err, r.Problems)
		}
	})
}

func TestReplayNamesLostPacks(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		run := c.endedRun("text")
		retired, missing, short := c.pack(run), c.pack(run), c.pack(c.nextRun())
		must(t, c.bucket.Delete(t.Context(), retired))
		if how, _ := c.replays(0, c.index); len(how.LostPacks) > 0 {
			t.Errorf("lost: %v", how.LostPacks)
		}
		must(t, c.bucket.Delete(t.Context(), missing))
		c.bucket.SetObject(short, c.bucket.Objects()[short][1:])
		if how, _ := c.replays(0, c.index); !slices.Equal(how.LostPacks, []LostPack{{missing, 1}, {short, 1}}) {
			t.Errorf("lost: %v", how.LostPacks)
		}
	})
}

func TestPackIsRewrittenDuringVerify(t *testing.T) {
	tier.Long(t)
	withCluster(t, func(t *testing.T, c *cluster) {
		run := c.endedRun("text")
		old := c.pack(run)
		c.bucket.SetFault(func(ctx context.Context, r faultybucket.Request, do func() error) error {
			if strings.Contains(r.Key, packFolder) {
				c.bucket.SetFault(nil)
				c.pack(run)
				c.round()
				c.round()
				must(t, c.bucket.Delete(ctx, old))
			}
			return do()
		})
		if r := c.verifies(); r.Packs != 1 || c.bucket.Objects()[old] != nil {
			t.Errorf("report: %+v", r)
		}
	})
}
