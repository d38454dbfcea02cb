//go:build e2e

package archive_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/server/archive/backup"
)

func TestCleanStopCompletesTheBackup(t *testing.T) {
	for name, beforeStop := range map[string]func(c *cluster, leader int){
		"leader first": func(*cluster, int) {},
		"leader has lost its majority": func(c *cluster, leader int) {
			c.Stop((leader + 1) % 3)
			c.Stop((leader + 2) % 3)
			await.Pass(5 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := start(t, faultybucket.New(), never, shipRarely)
				c.on(event.KeepLocalForever)
				c.awaitStatus("base", func(s event.ArchiveStatus) bool { return s.BaseAt != nil })
				c.end("a", "b")
				source, leader := c.source(), c.Leader()
				written := c.Node(leader).State.Applied()
				if s := c.status(); s.BackedUpIndex >= written {
					t.Fatalf("the backup is complete before the stop: %+v", s)
				}
				beforeStop(c, leader)
				for i := range 3 {
					c.Stop((leader + i) % 3)
				}
				var file bytes.Buffer
				_, err := backup.Replay(t.Context(), source, 0, &file)
				must(t, err)
				if info, err := stored.ReadBackupInfo(&file); err != nil || info.Index < written {
					t.Errorf("the backup ends at index %d, before %d: %v", info.Index, written, err)
				}
			})
		})
	}
}

func shipRarely(_ int, cfg *testcluster.Config) { cfg.Archive.ShipEvery = time.Hour }

func TestHangingBucketDoesNotPreventAStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.on(0)
		c.bucket.SetFault(faultybucket.Hang)
		c.end("a")
		for range 2 { // the second leader has not claimed the folder
			leader, began := c.Leader(), time.Now()
			c.Stop(leader)
			if took := time.Since(began); took > 6*time.Second {
				t.Errorf("the stop took %v of virtual time", took)
			}
			c.Open(leader)
		}
	})
}

// An idle leader does not read the owner object. So it can be stopped long after a copy of the cluster has taken the folder.
func TestStopWritesNothingToTheFolderOfAnotherCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, shipRarely)
		c.on(event.KeepLocalForever)
		c.awaitStatus("base", func(s event.ArchiveStatus) bool { return s.BaseAt != nil })
		c.end("a")
		c.bucket.SetObject(c.folder()+"owner", []byte("another token\n"))
		c.bucket.ResetCounts()
		leader := c.Leader()
		for i := range 3 {
			c.Stop((leader + i) % 3)
		}
		if c.writes() > 0 {
			t.Errorf("the requests were %v", c.bucket.Requests())
		}
	})
}
