//go:build e2e

package archive_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// checkGone checks that none of these objects exists.
func (c *cluster) checkGone(keys []string) {
	c.Helper()
	objects := c.bucket.Objects()
	for _, key := range keys {
		if _, exists := objects[key]; exists {
			c.Errorf("%s still exists", key)
		}
	}
}

func TestErasureInIdleCluster(t *testing.T) {
	for name, restarts := range map[string]bool{"one leader": false, "no leader lasts for a round": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const round = 15 * time.Second
				c := start(t, faultybucket.New(), round, nil)
				c.end("stays", "deleted")
				c.on(0)
				c.awaitDropped()
				c.end("alone")
				c.on(0)
				c.awaitDropped()
				before := slices.Concat(c.keys("base/"), c.keys("log/"), c.keys("packs/"), c.keys("tables/"))
				c.delete("deleted")
				c.delete("alone")
				began := time.Now()
				for c.status().OldestErasureAt != nil && time.Since(began) < 4*round {
					if await.Pass(round / 2); restarts {
						c.Restart(c.Leader())
					}
				}
				if took := time.Since(began); took > 3*round {
					t.Errorf("erasure took %s", took)
				}
				c.checkGone(before)
				c.awaitTidy()
				c.checkReads()
				c.verify()

				await.Pass(3 * round)
				c.bucket.ResetCounts()
				if await.Pass(2 * round); c.writes() > 0 {
					t.Errorf("an idle cluster writes: %v", c.bucket.Requests())
				}
			})
		})
	}
}

func TestErasureContinuesAfterAnUnreadablePack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const round = 5 * time.Second
		c := start(t, faultybucket.New(), round, nil)
		c.end("cold", "cold-deleted")
		c.on(0)
		c.awaitDropped()
		cold := c.keys("packs/")[0]
		c.end("stays", "deleted")
		c.on(0)
		c.awaitDropped()
		others := slices.DeleteFunc(slices.Concat(c.keys("base/"), c.keys("log/"), c.keys("packs/")), func(key string) bool { return key == cold })
		c.bucket.SetFault(failing(faultybucket.Get, cold))
		c.delete("cold-deleted")
		c.delete("deleted")
		await.Pass(4 * round)
		c.checkGone(others)
		if s := c.status(); s.OldestErasureAt == nil || s.Problem == "" {
			t.Errorf("the status does not show the pack that stays: %+v", s)
		}
		c.bucket.SetFault(nil)
		c.awaitErased()
		c.checkGone([]string{cold})
		c.checkReads()
	})
}

func TestOnlyAnUnreadablePackIsTriedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.end("cold", "cold-deleted")
		c.on(0)
		c.awaitDropped()
		cold := c.keys("packs/")[0]
		c.end("stays", "deleted")
		c.on(0)
		c.awaitDropped()
		c.bucket.SetFault(failing(faultybucket.Get, cold))
		c.delete("cold-deleted")
		c.on(0)
		c.awaitProblem(event.CodeArchiveUnavailable)
		c.delete("deleted")
		c.bucket.SetFault(nil)
		c.awaitProblem("")
		if packs := c.keys("packs/"); len(packs) != 3 {
			t.Errorf("want the two packs and a new one for the first: %v", packs)
		}
	})
}

// death lets the leader die at one of its steps.
type death struct {
	mu    sync.Mutex
	left  int // points until the death. Each write has two: before it, and after it without a response
	where string
	dead  bool
	dies  chan struct{}
}

// pass counts a point, and reports whether the leader is still alive.
func (d *death) pass(isolate func(), where string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.left--; d.left == 0 {
		d.dead, d.where = true, where
		isolate()
		d.dies <- struct{}{}
	}
	return !d.dead
}

func (d *death) set(left int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.left, d.dead = left, false
}

// The distance is odd, so the leader dies both before and after writes.
func TestLeaderDiesAtSomeSteps(t *testing.T) { testLeaderDies(t, 5) }

// testLeaderDies packs two runs, deletes one, and waits for its erasure. Each round of the test lets the leader die some steps
// later, until it survives.
func testLeaderDies(t *testing.T, distance int) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), 3*time.Second, func(_ int, cfg *testcluster.Config) {
			cfg.Archive.PackEvery, cfg.Archive.ShipEvery = time.Second/2, time.Second/4
		})
		c.on(0)
		folder, d := c.folder(), &death{dies: make(chan struct{}, 1)}
		var leader int
		isolate := func() { c.Isolate(leader) }
		c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
			// The tests of package backup cover its objects, and the three tables are treated alike.
			counts := strings.Contains(r.Key, "packs/") || strings.Contains(r.Key, "tables/runs/") || strings.Contains(r.Key, "base/")
			if !counts || r.Op != faultybucket.Put && r.Op != faultybucket.Delete {
				return do()
			}
			if !d.pass(isolate, fmt.Sprint("before ", r.Op, " ", r.Key)) {
				return faultybucket.ErrInjected
			}
			err := do()
			if rows := rowsIn(t, c.bucket.Objects(), folder); len(slices.Compact(slices.Clone(rows))) < len(rows) {
				t.Errorf("double rows after %s %s: %v", r.Op, r.Key, rows)
			}
			if !d.pass(isolate, fmt.Sprint("after ", r.Op, " ", r.Key)) {
				return faultybucket.ErrInjected
			}
			return err
		})
		died := true
		reached := func(holds func(event.ArchiveStatus) bool) func() bool {
			return func() bool {
				select {
				case <-d.dies:
					t.Log("the leader dies", d.where)
					c.Stop(leader)
					d.set(0)
					c.Open(leader)
					died = true
				default:
				}
				s, err := c.Node(c.Follower()).Archive.Status(t.Context())
				return err == nil && holds(s) && len(d.dies) == 0
			}
		}
		for step := 1; died; step += distance {
			died = false
			stays, deleted := fmt.Sprint("stays", step), fmt.Sprint("deleted", step)
			older := c.keys("packs/")
			c.end(stays, deleted)
			leader = c.Leader()
			d.set(step)
			await.Until(c, "the runs are packed", reached(func(s event.ArchiveStatus) bool { return s.WaitingRuns == 0 }))
			before := slices.Concat(c.keys("base/"), c.keys("log/"), slices.DeleteFunc(c.keys("packs/"), func(key string) bool {
				return slices.Contains(older, key)
			}))
			c.delete(deleted)
			await.Until(c, "the run is erased", reached(func(s event.ArchiveStatus) bool { return s.OldestErasureAt == nil }))
			d.set(0)
			c.checkGone(before)
			c.awaitTidy()
		}
		c.checkReads()
		c.verify()
	})
}

func TestListingSparesWhatItDoesNotKnow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.end("a")
		c.on(0)
		c.awaitTidy()
		folder := c.folder()
		orphans := []string{folder + "packs/1-1", folder + "tables/runs/day=1999-01-01/1-1.parquet"}
		spared := []string{folder + "packs/999-1", folder + "tables/README", folder + "notes", "other/packs/1-1"}
		for _, key := range slices.Concat(orphans, spared) {
			c.bucket.SetObject(key, []byte("x"))
		}
		lost := c.keys("tables/messages/")[0]
		c.bucket.SetObject(lost, nil)
		c.bucket.ResetCounts()
		c.on(0)
		await.Until(c, "the table is back", func() bool { return c.bucket.Objects()[lost] != nil })
		c.checkGone(orphans)
		if puts, deletes := c.bucket.Count(faultybucket.Put, "tables/"), c.bucket.Count(faultybucket.Delete, "packs/"); puts != 1 || deletes != 1 {
			t.Errorf("requests: %v", c.bucket.Requests())
		}
		for _, key := range spared {
			if c.bucket.Objects()[key] == nil {
				t.Errorf("%s was deleted", key)
			}
		}
	})
}

func TestDamagedPack(t *testing.T) {
	changeEnd := func(pack []byte) []byte { return append(slices.Clone(pack[:len(pack)-1]), ^pack[len(pack)-1]) }
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), 30*time.Second, nil)
		newPack := func(keepLocalMs int64, ids ...string) (key string, content []byte) {
			older := c.keys("packs/")
			for _, id := range ids {
				c.end(id)
				await.Pass(time.Millisecond) // the order of the ends is the order in the pack
			}
			c.on(keepLocalMs)
			c.awaitDropped()
			key = slices.DeleteFunc(c.keys("packs/"), func(key string) bool { return slices.Contains(older, key) })[0]
			return key, c.bucket.Objects()[key]
		}
		replaced := func(key string) func() bool {
			return func() bool {
				s := c.status()
				return !slices.ContainsFunc(c.keys("tables/"), func(k string) bool { return strings.HasSuffix(k, "/"+filepath.Base(key)+".parquet") }) &&
					s.DamagedPacks == 0 && s.Problem == ""
			}
		}
		checkDamaged := func(id string) {
			t.Helper()
			if a := c.Send(c.Follower(), "GET", "/v1/runs/"+id+"/transcript", ""); a.Status != 500 || !strings.Contains(a.Body, event.CodeArchiveDamaged) {
				t.Errorf("%s: %d %s", id, a.Status, a.Body)
			}
			c.awaitStatus("damage", func(s event.ArchiveStatus) bool {
				return s.DamagedPacks == 1 && s.Problem == event.CodeArchiveDamaged
			})
		}

		t.Log("a round finds a missing pack, and the leader has copies")
		key, _ := newPack(event.KeepLocalForever, "a")
		c.bucket.SetObject(key, nil)
		await.Until(c, "the pack is replaced", replaced(key))

		t.Log("the nodes find a changed pack before they drop their copies")
		key, content := newPack(event.KeepLocalForever, "b")
		c.bucket.SetObject(key, changeEnd(content))
		c.on(0)
		await.Until(c, "the pack is replaced", replaced(key))
		c.awaitDropped()
		c.checkReads()

		t.Log("an operator brings a missing pack back")
		key, content = newPack(0, "c")
		c.bucket.SetObject(key, nil)
		checkDamaged("c")
		c.bucket.SetObject(key, content)
		c.on(0)
		c.awaitProblem("")
		c.checkReads()

		t.Log("the other runs of a changed pack are saved, and the damaged one can be deleted")
		key, content = newPack(0, "saved", "lost")
		c.bucket.SetObject(key, changeEnd(content))
		checkDamaged("lost")
		delete(c.transcripts, "lost")
		await.Until(c, "the tables have the saved run", func() bool {
			return slices.Equal(rowsIn(t, c.bucket.Objects(), c.folder()), []string{"a", "b", "c", "saved"})
		})
		c.bucket.SetObject(key, nil)
		c.checkReads()
		c.delete("lost")
		c.awaitProblem("")
		c.awaitErased()
		c.awaitTidy()
		c.verify()
	})
}
