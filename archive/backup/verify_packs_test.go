package backup

import (
	"bytes"
	"context"
	"path"
	"strings"
	"testing"

	"github.com/runlog/runlog/archive/tables"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/faultybucket"
)

// pack moves a run to a new pack, as the leader does, and returns the pack's key.
func (c *cluster) pack(sid event.SID) string {
	c.t.Helper()
	var content bytes.Buffer
	w := c.state.NewPackWriter(&content)
	must(c.t, w.Add(c.t.Context(), sid))
	command, err := w.Finish(event.PackID{Cluster: clusterID, Term: c.term, Number: c.index})
	must(c.t, err)
	key := path.Join(clusterID, packFolder, command.Pack.Name())
	c.bucket.SetObject(key, content.Bytes())
	c.commit(command)
	c.work(1)
	return key
}

// endedRun switches the archive on and writes a run.
func (c *cluster) endedRun(text string) event.SID {
	c.t.Helper()
	c.commit(event.SetArchive{Enabled: new(true)})
	c.start()
	c.write(text)
	waiting, err := c.state.WaitingRuns(c.t.Context(), 1)
	must(c.t, err)
	return waiting[0].SID
}

func TestPacksAndTables(t *testing.T) {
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
	})
}

func TestPackIsRewrittenDuringVerify(t *testing.T) {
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
