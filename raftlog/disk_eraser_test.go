package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// firstEntry returns the first index in the log of node i.
func (c *cluster) firstEntry(i int) uint64 {
	c.t.Helper()
	first, err := c.nodes[i].log.FirstIndex()
	if err != nil {
		c.t.Fatal(err)
	}
	return first
}

// writeEntries appends n entries, and returns the index of the last one.
func (c *cluster) writeEntries(n int) (index uint64) {
	c.t.Helper()
	for range n {
		r, err := c.nodes[c.leader()].Propose(c.t.Context(), appendOf("r", `{}`))
		if err != nil {
			c.t.Fatal(err)
		}
		index = r.Index
	}
	return index
}

func TestRestartsDoNotDelayAnErasure(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const after = 30 * time.Second
		c := newCluster(t, func(_ string, cfg *Config) { cfg.EraseAfter = after })
		defer c.close()
		index, i := c.writeEntries(3), c.follower()
		time.Sleep(2 * after)
		if c.firstEntry(i) != 1 {
			t.Fatal("the log was erased without a deletion")
		}
		for began := time.Now(); c.firstEntry(i) <= index; {
			if time.Since(began) > 2*after {
				t.Fatal("the log is not erased")
			}
			c.stop(i)
			c.start(i)
			c.nodes[i].fake.deletions.Add(1) // as the real state does when it opens
			time.Sleep(after / 4)
			if time.Since(began) < after && c.firstEntry(i) != 1 {
				t.Fatal("the log was erased early")
			}
		}
		time.Sleep(time.Second)
		if _, err := os.Stat(c.nodes[i].eraser.path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the erasure is still pending: %v", err)
		}
		c.stop(i)
		c.start(i)
		c.writeEntries(1)
		c.settle()
	})
}

func TestErasureWaitsForASlowFollower(t *testing.T) {
	t.Parallel()
	for name, recovers := range map[string]bool{"it catches up": true, "it is stuck": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const maxWait = 20 * time.Second
				c := newCluster(t, func(_ string, cfg *Config) { cfg.EraseAfter = spreadShare * maxWait })
				defer c.close()
				c.writeEntries(1)
				c.settle()
				leader, slow := c.leader(), c.follower()
				gate := make(chan struct{})
				release := sync.OnceFunc(func() { close(gate) })
				defer release()
				c.nodes[slow].fake.beforeApply.Store(new(func(command.Entry) { <-gate }))
				index := c.writeEntries(5)
				c.nodes[leader].fake.deletions.Add(1)
				state := func() event.ErasureState { return c.nodes[leader].eraser.progress(index, true).State }

				state()
				time.Sleep(maxWait / 2)
				if state() != event.ErasureRunning || c.firstEntry(leader) > index-4 {
					t.Fatalf("the erasure is %s, and the log begins at %d", state(), c.firstEntry(leader))
				}
				if recovers {
					release()
					time.Sleep(maxWait / 4)
				} else {
					time.Sleep(maxWait)
				}
				if state() != event.ErasureDone || c.firstEntry(leader) <= index {
					t.Fatalf("the erasure is %s, and the log begins at %d", state(), c.firstEntry(leader))
				}
				release()
				c.writeEntries(1)
				c.settle()
			})
		})
	}
}
