package raftlog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestScrubFindsARottenEntry: an entry that nobody reads any more is damaged on the disk of one node. The next scrub
// of that node stops it. The others find nothing.
func TestScrubFindsARottenEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := map[string]*faultyLog{}
		c := newCluster(t, func(id string, cfg *Config) {
			cfg.ScrubInterval = 10 * time.Second
			cfg.WrapLogStore = func(l raft.LogStore) raft.LogStore {
				disks[id] = &faultyLog{LogStore: l}
				return disks[id]
			}
		})
		defer c.close()
		if _, err := c.nodes[c.leader()].Propose(t.Context(), appendOf("r", `{}`)); err != nil {
			t.Fatal(err)
		}
		c.settle()
		time.Sleep(25 * time.Second)
		for _, n := range c.nodes {
			if len(n.fatal) > 0 {
				t.Fatalf("%s stopped on a sound disk: %v", n.id, <-n.fatal)
			}
		}
		disks["n2"].damage.Store(true)
		time.Sleep(11 * time.Second)
		for _, n := range c.nodes {
			if stopped := len(n.fatal) > 0; stopped != (n.id == "n2") {
				t.Errorf("%s stopped: %t", n.id, stopped)
			}
		}
	})
}
