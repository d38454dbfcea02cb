package backup

import (
	"path"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/datadir"
)

func (c *cluster) summary() Summary {
	c.t.Helper()
	s, err := Summarize(c.t.Context(), c.source())
	must(c.t, err)
	return s
}

// lastWrote requires the last write of an intact backup.
func (c *cluster) lastWrote(when string, at event.Time, orEarlier bool) {
	c.t.Helper()
	if got, want := c.summary(), (Summary{LastWrite: at, OrEarlier: orEarlier, End: c.index, Reach: c.index}); got != want {
		c.t.Errorf("%s: %+v, want %+v", when, got, want)
	}
}

// idle lets an hour pass, in which only the cluster itself writes.
func (c *cluster) idle() {
	pass(time.Hour)
	c.elect()
	c.start()
	erasing := command.Entry{Time: event.Time(time.Now().UnixMilli()), Commands: []command.Command{command.DeleteRun{}}}
	c.add(raft.LogCommand, command.AppendEntry(nil, erasing))
	pass(2 * time.Second)
}

func TestLastWrite(t *testing.T) {
	tier.Long(t)
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		began := c.state.LogTime()
		c.lastWrote("with only a base", began, true)
		c.idle()
		c.lastWrote("without a write", began, true)

		c.work(2)
		wrote := c.state.LogTime()
		c.lastWrote("after writes", wrote, false)
		c.idle()
		c.round()
		based := c.state.LogTime()
		c.idle()
		c.lastWrote("after elections and a base", wrote, false)
		c.round()
		c.lastWrote("after the log with the write was deleted", based, true)
	})
}

// After an outage of the bucket, a base has writes that no log object has.
func TestLastWriteIsOnlyInABase(t *testing.T) {
	tier.Long(t)
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		c.work(1)
		c.stop()
		c.work(1)
		c.elect()
		c.trim()
		c.start()
		pass(5 * time.Second)
		based := c.state.LogTime()
		c.idle()
		c.lastWrote("after the gap", based, true)
	})
}

func TestSummaryShowsDamage(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		logs := c.twoBases()
		must(t, c.bucket.Delete(t.Context(), path.Join(clusterID, logs[1].key())))
		if s := c.summary(); s.Reach != logs[0].last || s.End != c.index || s.LastWrite != c.state.LogTime() {
			t.Errorf("with a gap: %+v", s)
		}
		c.flip(path.Join(clusterID, logs[len(logs)-1].key()))
		if s := c.summary(); !s.Damaged || s.LastWrite == 0 {
			t.Errorf("with a damaged end: %+v", s)
		}
	})
}

func TestDamagedOriginIsIgnored(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		for _, text := range []string{"{", "null", `{"clusterId":"another","from":"c0"}`} {
			c.bucket.SetObject(path.Join(clusterID, originKey), []byte(text))
			if s := c.summary(); s.Origin != nil {
				t.Errorf("%s gives %+v", text, s.Origin)
			}
		}
	})
}

// A copy that nobody has used has only the writes of its origin, however late it was started.
func TestLastWriteOfACopy(t *testing.T) {
	tier.Long(t)
	for name, used := range map[string]bool{"unused": false, "used before its first base": true} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				c.write("text")
				want := c.state.LogTime()
				origin := datadir.Origin{ClusterID: clusterID, From: "c0", Index: c.index, LogTime: int64(want)}
				pass(time.Hour)
				c.elect()
				if used {
					c.write("text")
					want = c.state.LogTime()
				}
				c.start()
				must(t, c.NoteOrigin(t.Context(), origin))
				c.idle()
				if s := c.summary(); s.LastWrite != want || !s.OrEarlier || s.Origin == nil || s.Origin.From != "c0" {
					t.Errorf("%+v, want the time %d", s, want)
				}
			})
		})
	}
}
