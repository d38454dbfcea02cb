//go:build e2e

package archive_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
)

// auditTime is more than the time between two audits of a small folder.
const auditTime = 17 * time.Second

// work ends one run in each of some seconds.
func (c *cluster) work(seconds int) {
	for range seconds {
		c.end(fmt.Sprint("run", len(c.transcripts)))
		await.Pass(time.Second)
	}
}

// busy returns a cluster with a pack, a base and some log objects after it. Its nodes keep their copies.
func busy(t *testing.T) *cluster {
	c := start(t, faultybucket.New(), never, nil)
	c.work(1)
	c.on(event.KeepLocalForever)
	c.awaitPacked()
	c.work(4)
	return c
}

// checkRestore checks that a restore reaches the index that the status shows. It returns the status.
func (c *cluster) checkRestore() event.ArchiveStatus {
	c.Helper()
	s, source, copied := c.status(), c.source(), faultybucket.New()
	if s.BackedUpIndex == 0 {
		return s
	}
	copied.Replace(c.bucket.Objects())
	source.Archive = copied
	var how backup.Replayed
	var err error
	outsideBubble(func() { how, err = backup.Replay(context.Background(), source, s.BackedUpIndex, new(bytes.Buffer)) })
	if err != nil || len(how.LostPacks) > 0 && s.Problem == "" {
		c.Fatalf("the status is %+v, but a restore gives %v, and lacks the packs %v", s, err, how.LostPacks)
	}
	return s
}

func (c *cluster) awaitRepaired() {
	c.Helper()
	c.awaitStatus("repair", func(s event.ArchiveStatus) bool { return s.Problem == "" && s.BackupLagMs == 0 })
	c.checkRestore()
}

// losses are ways in which a bucket loses objects. The cluster can work during them.
var losses = map[string]func(*cluster){
	"empty mount point": func(c *cluster) {
		mounted := c.bucket.Replace(nil)
		c.work(3)
		if hidden := c.bucket.Replace(mounted); len(hidden) > 0 {
			c.Errorf("%d objects were written into the mount point", len(hidden))
		}
	},
	"a new leader in the mount point": func(c *cluster) {
		mounted := c.bucket.Replace(nil)
		c.Restart(c.Leader())
		c.work(2)
		c.bucket.Replace(mounted)
	},
	"older copy": func(c *cluster) {
		older := c.bucket.Objects()
		c.work(2)
		c.on(event.KeepLocalForever)
		c.work(2)
		c.bucket.Replace(older)
	},
	"copy from an earlier leader": func(c *cluster) {
		older := c.bucket.Objects()
		c.Restart(c.Leader())
		c.work(3)
		c.bucket.Replace(older)
	},
	"log object":      func(c *cluster) { c.work(2); c.bucket.SetObject(c.newest("log/", 1), nil) },
	"last log object": func(c *cluster) { c.bucket.SetObject(c.newest("log/", 0), nil) },
	"base":            func(c *cluster) { c.bucket.SetObject(c.newest("base/", 0), nil) },
	"pack":            func(c *cluster) { c.bucket.SetObject(c.newest("packs/", 0), nil) },
	"log object and leader": func(c *cluster) {
		c.work(2)
		c.bucket.SetObject(c.newest("log/", 1), nil)
		c.Restart(c.Leader())
	},
	"pack that is acknowledged and not stored": func(c *cluster) {
		var once sync.Once
		c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
			if r.Op == faultybucket.Put && strings.Contains(r.Key, "packs/") {
				once.Do(func() { do = func() error { return nil } })
			}
			return do()
		})
		c.work(1)
		c.on(event.KeepLocalForever)
		c.work(1)
		c.bucket.SetFault(nil)
	},
}

// newest returns a key of a folder. skip is the number of keys after it.
func (c *cluster) newest(folder string, skip int) string {
	keys := c.keys(folder)
	if len(keys) == 0 {
		return "none"
	}
	return keys[max(0, len(keys)-1-skip)]
}

func TestSequencesOfLosses(t *testing.T) {
	names := slices.Sorted(maps.Keys(losses))
	for _, seed := range tier.Seeds(1, 20) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, rnd := busy(t), rand.New(rand.NewPCG(seed, 0))
				for range 2 {
					for range 4 {
						name := names[rnd.IntN(len(names))]
						t.Log(name)
						losses[name](c)
						c.work(rnd.IntN(3))
					}
					await.Pass(auditTime)
					c.checkRestore()
				}
				c.awaitRepaired()
			})
		})
	}
}

func TestPackInTheMountPointIsNotCommitted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := busy(t)
		var once sync.Once
		mounted := make(chan map[string][]byte, 1)
		c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
			if r.Op == faultybucket.Put && strings.Contains(r.Key, "packs/") {
				once.Do(func() { mounted <- c.bucket.Replace(nil) })
			}
			return do()
		})
		c.on(0)
		await.Pass(3 * time.Second) // the nodes would drop their copies
		c.bucket.Replace(<-mounted)
		c.awaitDropped()
		c.awaitRepaired()
		c.checkReads()
	})
}

func TestIdleClusterFindsALoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, func(_ int, cfg *testcluster.Config) { cfg.Archive.ShipEvery = 50 * time.Millisecond })
		const idleAudit = 45 * time.Second
		c.on(0)
		await.Pass(2 * time.Second)
		c.bucket.ResetCounts()
		c.bucket.SetObject(c.newest("base/", 0), nil)
		if await.Pass(idleAudit - 3*time.Second); len(c.bucket.Requests()) > 0 {
			t.Errorf("an idle cluster sends %v", c.bucket.Requests())
		}
		if await.Pass(4 * time.Second); len(c.keys("base/")) != 1 {
			t.Errorf("the bucket has %v", c.keys(""))
		}
	})
}

func TestOnTriesTheBucket(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		for _, test := range []struct {
			fault faultybucket.Fault
			want  string
		}{
			{failing(faultybucket.List, ""), "must be able to list"},
			{c.bucket.Locked, "must be able to replace objects"},
			{failing(faultybucket.Delete, ""), "must be able to delete"},
		} {
			c.bucket.SetFault(test.fault)
			err := c.trySet(event.ArchiveChange{Enabled: new(true)})
			if !errors.Is(err, event.ErrArchiveUnavailable) || !strings.Contains(err.Error(), test.want) || c.status().Enabled {
				t.Errorf("got %v, want %q", err, test.want)
			}
		}
		c.bucket.SetFault(faultybucket.Slow(1500 * time.Millisecond))
		c.on(0)
	})
}

// A former leader can still be in its trial. The new leader must not depend on the object that it deletes.
func TestTrialBesideAFormerLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		var formerKey string
		c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
			if r.Op == faultybucket.Put && strings.Contains(r.Key, "trial") {
				formerKey = r.Key
				return bucket.ErrDenied
			}
			return do()
		})
		if err := c.trySet(event.ArchiveChange{Enabled: new(true)}); err == nil || formerKey == "" {
			t.Fatalf("the first trial has the key %q and the error %v", formerKey, err)
		}
		c.Stop(c.Leader())
		c.bucket.SetFault(failing(faultybucket.Get, formerKey))
		if err := c.trySet(event.ArchiveChange{Enabled: new(true)}); err != nil {
			t.Error(err)
		}
	})
}

func TestBucketIsLockedLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := busy(t)
		c.bucket.SetFault(c.bucket.Locked)
		c.Restart(c.Leader())
		c.work(2)
		c.awaitRepaired()
		if s := c.status(); len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "locks its objects") {
			t.Errorf("the status is %+v", s)
		}
		c.bucket.SetFault(nil)
		c.on(0)
		c.awaitStatus("end of the warning", func(s event.ArchiveStatus) bool { return len(s.Warnings) == 0 })
	})
}

func TestRejectedRequestIsRetriedRarely(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := busy(t)
		c.bucket.SetFault(func(context.Context, faultybucket.Request, func() error) error { return bucket.ErrDenied })
		c.work(1)
		await.Pass(100 * time.Second)
		c.bucket.ResetCounts()
		await.Pass(time.Minute)
		if requests := c.bucket.Requests(); len(requests) > 8 {
			t.Errorf("the requests of a minute are %v", requests)
		}
		c.bucket.SetFault(nil)
		c.on(event.KeepLocalForever)
		if await.Pass(2 * time.Second); c.status().Problem != "" || c.status().BackupLagMs > 0 {
			t.Errorf("the setting has not ended the pauses: %+v", c.status())
		}
	})
}

func TestSettingsAreReadAgainAfterAFailure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := faultybucket.New()
		b.SetWarnings("versioning is on")
		b.SetFault(faultybucket.Down)
		c := start(t, b, never, nil)
		warns := func(text string) func(event.ArchiveStatus) bool {
			return func(s event.ArchiveStatus) bool { return len(s.Warnings) == 1 && strings.Contains(s.Warnings[0], text) }
		}
		c.awaitStatus("warning about the check", warns("not checked"))
		b.SetFault(nil)
		if took := c.awaitStatus("warning", warns("versioning")); took > 10*time.Second {
			t.Errorf("the warning came after %s", took)
		}
	})
}
