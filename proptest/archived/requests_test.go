//go:build e2e

package archived

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/server/archive"
)

// Each read of the bucket costs money and tens of milliseconds. The runs of this test are in ten packs.
func TestRequestsOfReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, func(int) archive.Config { return archive.Config{} }, withoutIndexer)
		rnd := rand.New(rand.NewPCG(1, 1))
		// Each read has its own thread, so that no cache has its runs.
		reads := []request{
			get("/v1/threads/t0"), get("/v1/threads/t1/transcript"), connect("t2"), get("/v1/threads/t3/events?live=false", sse...),
			get("/v1/runs/t4-99/transcript?scope=thread"), get("/v1/runs/t5-99/transcript?scope=branch"),
		}
		for n := range 100 {
			for i := range reads {
				thread := fmt.Sprint("t", i)
				c.must(200, wholeRun(fmt.Sprint(thread, "-", n), thread, noise(rnd, 100), fmt.Sprint("turn ", n, ".")))
			}
			if n%10 == 9 {
				c.must(200, request{"PUT", archivePath, `{"enabled":true}`, nil})
				await.Value(c.t, "the runs are archived", c.status, func(s event.ArchiveStatus) bool { return s.WaitingRuns == 0 })
			}
		}
		c.must(200, wholeRun("long", "long", strings.Split(noise(rnd, 900), "")...))
		c.moveAll()
		await.Pass(6 * time.Second) // the nodes read the catalogs of the packs

		c.bucket.SetFault(faultybucket.Slow(50 * time.Millisecond))
		c.bucket.ResetCounts()
		c.must(200, get("/v1/runs/long/transcript"))
		if n := c.bucket.Count(faultybucket.Get, "packs/"); n < 1 || n > 2 {
			t.Errorf("the transcript of a run needs %d requests", n)
		}
		for _, r := range reads {
			c.bucket.ResetCounts()
			a := c.must(200, r)
			if n := c.bucket.RoundTrips(); n < 1 || n > 3 || !strings.Contains(a.body, "turn 0.") || !strings.Contains(a.body, "turn 99.") {
				t.Errorf("%s: %d round trips in a row, %s", r, n, a)
			}
		}
	})
}

// A busy cluster writes at most one object a second, and five for each pack. An idle cluster writes nothing.
func TestRequestsOfWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const round = 20 * time.Second
		c := start(t, func(int) archive.Config { return archive.Config{PackEvery: 2 * time.Second, RoundEvery: round} })
		c.moveAll()
		c.bucket.ResetCounts()
		began := time.Now()
		for n := range 100 {
			c.must(200, wholeRun(fmt.Sprint("r", n), "t", "hello"))
			await.Pass(50 * time.Millisecond)
		}
		await.Value(c.t, "the runs are archived", c.status, func(s event.ArchiveStatus) bool { return s.ArchivedRuns == 100 })
		seconds, packs := int(time.Since(began)/time.Second)+1, int(c.status().Packs)
		if n := c.bucket.Count(faultybucket.Put, "") - c.bucket.Count(faultybucket.Put, "base/"); n > seconds+5*packs || packs > seconds/2+1 {
			t.Errorf("%d objects were written in %d s, for %d packs", n, seconds, packs)
		}

		await.Pass(2 * round) // the last writes get their base
		c.bucket.ResetCounts()
		await.Pass(2 * round)
		if n := c.bucket.Count(faultybucket.Put, ""); n > 0 {
			t.Errorf("an idle cluster has written %d objects: %v", n, c.bucket.Requests())
		}
	})
}
