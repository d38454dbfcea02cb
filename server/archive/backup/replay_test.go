package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/tier"
)

// verifies requires that Verify finds no problem, and restores the present state.
func (c *cluster) verifies() Report {
	c.t.Helper()
	r, err := Verify(c.t.Context(), c.source())
	must(c.t, err)
	if len(r.Problems) > 0 || r.State.Index != c.index || r.Bases != len(c.keys(baseFolder)) || r.LogObjects != len(c.keys(logFolder)) {
		c.t.Fatalf("at index %d with %v, the report is %+v", c.index, c.keys(""), r)
	}
	return r
}

// reports requires that Verify finds one problem, which contains the text.
func (c *cluster) reports(text string) {
	c.t.Helper()
	r, err := Verify(c.t.Context(), c.source())
	must(c.t, err)
	if len(r.Problems) != 1 || !strings.Contains(r.Problems[0].Error(), text) {
		c.t.Errorf("problems: %q, want one with %q", r.Problems, text)
	}
}

// loses requires that a replay fails, and returns the last good index that it names.
func (c *cluster) loses() uint64 {
	c.t.Helper()
	_, err := Replay(c.t.Context(), c.source(), 0, io.Discard)
	loss, ok := errors.AsType[*LossError](err)
	if !ok {
		c.t.Fatalf("Replay: %v", err)
	}
	return loss.LastGood
}

// twoBases gives the cluster two bases, with log objects after each. It returns those after the newest base.
func (c *cluster) twoBases() []logName {
	c.start()
	c.work(2)
	c.round()
	before := len(c.keys(logFolder))
	c.work(3)
	l, err := list(c.t.Context(), c.folder())
	must(c.t, err)
	return l.logs[before:]
}

func TestDamagedLog(t *testing.T) {
	tier.Long(t)
	for name, harm := range map[string]func(c *cluster, key, other string){
		"missing": func(c *cluster, key, _ string) { must(c.t, c.bucket.Delete(c.t.Context(), key)) },
		"changed": func(c *cluster, key, _ string) { c.flip(key) },
		"another": func(c *cluster, key, other string) { c.bucket.SetObject(key, c.bucket.Objects()[other]) },
		"wrong hash": func(c *cluster, key, _ string) {
			data := c.bucket.Objects()[key]
			h, err := checkLog(bytes.NewReader(data))
			must(c.t, err)
			h.hash++
			c.bucket.SetObject(key, append(h.encode(), data[logHeaderBytes:]...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				logs := c.twoBases()
				harm(c, path.Join(clusterID, logs[1].key()), path.Join(clusterID, logs[2].key()))
				if good := c.loses(); good != logs[0].last {
					t.Fatalf("the last good index is %d, want %d", good, logs[0].last)
				}
				c.replays(logs[0].last, logs[0].last)
				if name == "changed" {
					c.reports(logs[1].key())
				}
			})
		})
	}
}

func TestOverlapReplacesADamagedLogObject(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		logs := c.twoBases()
		h := logHeader{first: logs[1].first, last: logs[2].first, hash: c.hashes[logs[2].first]}
		c.bucket.SetObject(path.Join(clusterID, logName{h.first, h.last}.key()), encodeLog(t, h, c.cfg.Log))
		c.flip(path.Join(clusterID, logs[1].key()))
		c.replays(0, c.index)
	})
}

func TestDamagedBase(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.twoBases()
		bases := c.keys(baseFolder)
		c.flip(bases[0])
		c.reports(path.Base(bases[0]))
		c.flip(bases[1])
		if good := c.loses(); good != 0 {
			t.Errorf("without a base, the last good index is %d", good)
		}
		c.flip(bases[0]) // it is intact again
		if how, _ := c.replays(0, c.index); path.Join(clusterID, how.Base) != bases[0] || len(how.Skipped) != 1 {
			t.Errorf("replayed %+v", how)
		}
		c.reports(path.Base(bases[1]))
	})
}

func TestUntil(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		logs := c.twoBases()
		if logs[1].first == logs[1].last {
			t.Fatal("the log object has only one entry")
		}
		c.replays(logs[1].first, logs[1].first)
		before := c.Status().BaseIndex - 1
		c.replays(before, before)
		for until, want := range map[uint64]string{1: "begins at index", c.index + 1: "ends at index"} {
			if _, err := Replay(t.Context(), c.source(), until, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("until %d: %v", until, err)
			}
		}
	})
}

func TestClusterBecomesSecureAfterTheBase(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.secure = new(false)
		c.elect()
		c.start()
		c.secure = new(true)
		c.elect()
		c.start()
		if _, info := c.replays(0, c.index); !info.WasSecure() {
			t.Error("the backup is not marked as secure")
		}
	})
}

// TestReadersWhileTheLeaderPrunes deletes all listed objects before the reader has downloaded one.
func TestReadersWhileTheLeaderPrunes(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.twoBases()
		for _, read := range []func(){func() { c.verifies() }, func() { c.replays(0, c.index) }} {
			c.work(1)
			var once sync.Once
			pruned := make(chan struct{})
			c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
				if r.Op == faultybucket.Get {
					once.Do(func() {
						c.bucket.SetFault(nil)
						c.round()
						c.round()
						close(pruned)
					})
					<-pruned
				}
				return do()
			})
			read()
		}
	})
}

func TestUnreachableBucketIsNoLoss(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.twoBases()
		c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
			if r.Op == faultybucket.Get && strings.Contains(r.Key, logFolder) {
				return faultybucket.ErrInjected
			}
			return do()
		})
		src := c.source()
		_, err := Replay(t.Context(), src, 0, io.Discard)
		if _, lost := errors.AsType[*LossError](err); lost || !errors.Is(err, faultybucket.ErrInjected) {
			t.Errorf("Replay: %v", err)
		}
		if _, err := Verify(t.Context(), src); !errors.Is(err, faultybucket.ErrInjected) {
			t.Errorf("Verify: %v", err)
		}
		if left, _ := os.ReadDir(src.Dir); len(left) > 0 {
			t.Errorf("temporary files are left: %v", left)
		}
	})
}

func TestClusters(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		c.bucket.SetObject("c0/"+logName{1, 2}.key(), []byte("its bases are lost"))
		c.bucket.SetObject("photos/cat.jpg", []byte("no cluster"))
		got, err := Clusters(t.Context(), c.bucket)
		must(t, err)
		if len(got) != 2 || got[0] != (Cluster{ID: "c0"}) || got[1] != (Cluster{clusterID, c.index, c.state.LogTime()}) {
			t.Errorf("clusters: %+v", got)
		}
		if _, err := Clusters(t.Context(), c.folder()); err == nil {
			t.Error("the folder of a cluster was taken for an archive")
		}
	})
}
