//go:build e2e

package archived

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
)

// startWithOldRun starts a cluster whose run "old" of thread "t" is only in the bucket, and has the fork "f". It returns
// the requests that need the run's events.
func startWithOldRun(t *testing.T) (*cluster, []request) {
	c := start(t, noCache)
	c.must(200, appendTo("old", slices.Concat([]string{started("old", "t"), stepRecord("v")}, message("m", "hello"), call("c", "x", "y"),
		[]string{`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"approval"}]}}`})...))
	c.must(201, fork("f", "runs/old", -1))
	c.moveAll()
	return c, slices.Concat(readsOfRun("old", 3), readsOfEndedRun("old", "t"), readsOfThread("t", "old"), []request{
		connect("t"), get("/v1/stream/f"), get("/v1/stream/f?offset=-1&live=sse"),
		{"PATCH", "/v1/runs/old", `{"metadata":{"patched":true}}`, nil},
	})
}

// requireProblem sends all requests at once, each to every node.
func (c *cluster) requireProblem(requests []request, status int, code string) {
	var sent sync.WaitGroup
	for node := range 3 {
		for _, r := range requests {
			sent.Go(func() {
				if a := c.send(node, r); !a.is(status, code) || a.took > 10*time.Second {
					c.t.Errorf("%s on n%d: want %s within 10 s, got %s", r, node+1, code, a)
				}
			})
		}
	}
	sent.Wait()
}

// requireWork requires that everything that does not need the events of an archived run works, without any wait for
// the bucket.
func (c *cluster) requireWork(node int, run string) {
	c.t.Helper()
	p, epoch := "/v1/runs/"+run, []string{"Run-Epoch", "1"}
	type step struct {
		status int
		request
	}
	steps := []step{
		{201, request{"POST", "/v1/runs", `{"runId":"` + run + `","threadId":"t","holder":"h"}`, nil}},
		{200, request{"POST", p + "/events", "[" + strings.Join(message(run, "live"), ",") + "]", epoch}},
		{200, request{"PUT", p + "/lease", `{}`, epoch}},
		{200, get(p)}, {200, get(p + "/transcript")}, {200, get(p+"/events?live=false", sse...)},
		{200, get(p+"/events?live=false&join=snapshot&scope=run", sse...)},
		{200, get("/v1/threads/t/events?live=false&after=c0.10", sse...)}, // after the end of "old"
		{200, request{"POST", p + "/events", finished, epoch}},
		{204, request{"DELETE", p, "", nil}},
		{409, appendTo("old", finished)},
		{409, request{"POST", "/v1/runs/old/lease", `{"holder":"h"}`, nil}},
		{409, request{"PUT", "/v1/runs/old/lease", `{}`, epoch}},
		{201, fork("of-"+run, "runs/old", 2)},
		{200, get("/readyz")}, {200, get("/metrics")}, {200, get(archivePath)},
	}
	for _, r := range lists("old", "t") {
		steps = append(steps, step{200, r})
	}
	for _, s := range steps {
		if a := c.send(node, s.request); a.status != s.status || a.cut || a.took > 200*time.Millisecond {
			c.t.Errorf("%s on n%d: want %d at once, got %s", s.request, node+1, s.status, a)
		}
	}
}

// While the bucket is down or hangs, reads that need it say so. Nothing else waits, also not behind these reads.
func TestBucketFails(t *testing.T) {
	for name, fault := range map[string]faultybucket.Fault{"down": faultybucket.Down, "hangs": faultybucket.Hang} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, needy := startWithOldRun(t)
				c.bucket.SetFault(fault)
				var waiting sync.WaitGroup
				waiting.Go(func() { c.requireProblem(slices.Repeat(needy, 2), 503, event.CodeArchiveUnavailable) })
				await.Pass(100 * time.Millisecond) // all of them now wait for the bucket
				for node, run := range []string{"r1", "r2", "r3"} {
					c.requireWork(node, run)
				}
				waiting.Wait()
				await.Value(c.t, "the status shows the fault", c.status, func(s event.ArchiveStatus) bool {
					return s.Problem == event.CodeArchiveUnavailable && s.BackupLagMs > 1000
				})

				c.bucket.SetFault(nil)
				c.Stop(c.leader()) // in this bucket, a request that hangs ends only with its node
				await.Value(c.t, "the backup has caught up", c.status, func(s event.ArchiveStatus) bool { return s.BackupLagMs == 0 })
				if a := c.must(200, get("/v1/runs/old")); strings.Contains(a.body, "patched") {
					t.Errorf("a PATCH that got 503 has written: %s", a)
				}
			})
		})
	}
}

// A pack that is missing or changed never looks like a missing or shorter run, and its runs can be deleted.
func TestPackDamaged(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"missing":   func([]byte) []byte { return nil },
		"shortened": func(b []byte) []byte { return b[:len(b)-1] },
		"changed":   func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, needy := startWithOldRun(t)
				for key, data := range c.bucket.Objects() {
					if strings.Contains(key, "/packs/") {
						c.bucket.SetObject(key, damage(data))
					}
				}
				c.requireProblem(needy, 500, event.CodeArchiveDamaged)
				c.requireWork(0, "r")
				await.Value(c.t, "the status shows the damage", c.status, func(s event.ArchiveStatus) bool {
					return s.Problem == event.CodeArchiveDamaged && s.DamagedPacks == 1
				})
				c.must(204, request{"DELETE", "/v1/runs/old", "", nil})
				c.must(410, get("/v1/runs/old"))
				c.must(200, get("/v1/threads/t"))
			})
		})
	}
}

// If the bucket fails after a response has begun, the response does not look complete.
func TestBegunResponsesAreCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, noCache, withoutIndexer)
		rnd := rand.New(rand.NewPCG(1, 1))
		c.must(200, wholeRun("long", "t", noise(rnd, 1100<<10), noise(rnd, 300<<10)))
		c.moveAll()
		for _, r := range []request{
			get("/v1/runs/long/events"), get("/v1/runs/long/events", sse...), get("/v1/runs/long/events", ndjson...),
			get("/v1/threads/t/events?live=false", sse...), get("/v1/stream/runs/long"), get("/v1/stream/runs/long?offset=-1&live=sse"),
		} {
			c.bucket.SetFault(nil)
			c.bucket.ResetCounts()
			whole := c.must(200, r)
			var left atomic.Int64
			left.Store(int64(c.bucket.Count(faultybucket.Get, "packs/")))
			c.bucket.SetFault(func(_ context.Context, _ faultybucket.Request, do func() error) error {
				if left.Add(-1) <= 0 { // the last read
					return faultybucket.ErrInjected
				}
				return do()
			})
			if a := c.send(c.leader(), r); a.status != 200 || !a.cut || len(a.body) >= len(whole.body) {
				t.Errorf("%s: %d of %d bytes, %s", r, len(a.body), len(whole.body), a)
			}
		}
	})
}
