//go:build e2e

package archive_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
)

func TestEndedRunsMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.end("old")
		await.Pass(2 * packEvery)
		if n := c.writes(); n != 0 {
			t.Fatalf("%d writes while the archive is off", n)
		}
		const keepLocal = 4 * packEvery
		c.on(keepLocal.Milliseconds())
		if took := c.awaitPacked(); took > time.Second {
			t.Errorf("the old run moved after %s, want at once", took)
		}

		c.bucket.ResetCounts()
		began := time.Now()
		for i := range 30 {
			c.end(fmt.Sprint("new", i))
			await.Pass(200 * time.Millisecond)
		}
		c.awaitPacked()
		took := time.Since(began)
		if s := c.status(); took < packEvery || took > packEvery+time.Second || s.Packs != 2 || s.ArchivedRuns != 31 {
			t.Errorf("after %s: %+v, want one more pack after %s", took, s, packEvery)
		}
		if puts := c.bucket.Count(faultybucket.Put, ""); puts > 6+2+5+1 {
			t.Errorf("%d PUTs for six seconds of writes and one pack", puts)
		}
		c.awaitTidy()

		c.checkReads()
		if n := c.bucket.Count(faultybucket.Get, "packs/"); n != 0 {
			t.Errorf("%d reads of packs while the nodes keep their copies", n)
		}
		await.Pass(keepLocal)
		if n := c.bucket.Count(faultybucket.Get, "packs/"); n != 2*3 {
			t.Errorf("%d reads of packs, want one check of each pack by each node", n)
		}
		c.bucket.ResetCounts()
		c.checkReads()
		if n := c.bucket.Count(faultybucket.Get, "packs/"); n != 31*3 {
			t.Errorf("%d reads of packs, want one for each run and node", n)
		}

		c.bucket.ResetCounts()
		await.Pass(3 * packEvery)
		if requests := c.bucket.Requests(); len(requests) > 0 {
			t.Errorf("an idle cluster sends %v", requests)
		}
		c.verify()
	})
}

func TestOffPauses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const round = 10 * time.Second
		c := start(t, faultybucket.New(), round, nil)
		c.end("a", "b")
		c.on(0)
		c.awaitDropped()
		c.off()
		c.bucket.ResetCounts()
		c.end("c")
		c.delete("a")
		await.Pass(2 * round)
		c.Restart(c.Leader())
		await.Pass(2 * round)
		c.checkReads()
		if s := c.status(); c.writes() != 0 || s.WaitingRuns != 1 || s.OldestErasureAt == nil || s.BackupLagMs != 0 || s.Problem != "" {
			t.Errorf("%d writes while the archive is off: %+v", c.writes(), s)
		}
		c.on(0)
		if took := c.awaitErased(); took >= round {
			t.Errorf("an overdue deletion needed %s", took)
		}
		c.awaitTidy()
		c.verify()
	})
}

var runError = func() event.Event {
	e, err := event.ParseEvent([]byte(`{"type":"RUN_ERROR","message":"x"}`))
	if err != nil {
		panic(err)
	}
	return e
}()

func TestPackHasOneDay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		// A bubble begins at midnight.
		c := start(t, faultybucket.New(), never, func(_ int, cfg *testcluster.Config) {
			cfg.WallClock = func() time.Time { return time.Now().Add(-10 * time.Second) }
		})
		c.end("before")
		await.Pass(10 * time.Second)
		c.end("after")
		c.on(0)
		c.awaitTidy()
		if files := c.keys("tables/runs/"); len(files) != 2 || !strings.Contains(files[0], "day=1999-12-31/") || !strings.Contains(files[1], "day=2000-01-01/") {
			t.Errorf("the files are %v, want one for each day", files)
		}
	})
}

func TestBucketFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.end("archived")
		c.on(0)
		c.awaitDropped()
		for i, fault := range []faultybucket.Fault{
			faultybucket.Down, faultybucket.Hang, failing(faultybucket.Put, "packs/"), failing(faultybucket.Put, "tables/messages/"),
		} {
			c.bucket.SetFault(fault)
			c.end(fmt.Sprint("run", i))
			c.on(0)
			c.awaitProblem(event.CodeArchiveUnavailable)
			if i < 2 {
				began := time.Now()
				a := c.Send(0, "GET", "/v1/runs/archived/transcript", "")
				if a.Status != 503 || !strings.Contains(a.Body, event.CodeArchiveUnavailable) || time.Since(began) > 10*time.Second {
					t.Errorf("fault %d: %d %s after %s", i, a.Status, a.Body, time.Since(began))
				}
				if s := c.status(); s.BackupLagMs == 0 {
					t.Errorf("fault %d: %+v, want a lag", i, s)
				}
			}
			c.bucket.SetFault(nil)
			c.awaitProblem("")
			c.awaitTidy()
		}
		c.checkReads()
		c.verify()
	})
}
