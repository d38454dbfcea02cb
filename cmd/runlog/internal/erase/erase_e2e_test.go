//go:build e2e

// Each erasure rewrites the files of three nodes, so only one of these tests is in the first tier.

package erase

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
)

func TestNamesWhatItCannotReach(t *testing.T) {
	inCluster(t, never, func(c *cluster) {
		c.write("r", "ana:chat", secret)
		c.archiveAll()
		c.Stop(2)
		c.do(200, "GET", "/v1/runs/r?consistency=linearizable", "")
		c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
			if r.Op == faultybucket.Delete {
				return faultybucket.ErrInjected
			}
			return do()
		})
		r := c.erase("ana:", true)
		if r.Erased || len(r.NotReached) != 2 || !strings.HasPrefix(r.NotReached[0], "node n3: unreachable") || !strings.HasPrefix(r.NotReached[1], "archive: failing") {
			c.Errorf("report: %+v", r)
		}
		c.bucket.SetFault(nil)
		c.Open(2)
		if r = c.erase("ana:", true); !r.Erased || r.Threads != 0 {
			c.Errorf("second report: %+v", r)
		}
		if found := c.find(secret, 0, 1, 2); len(found) > 0 {
			c.Errorf("the text is in %v", found)
		}
	})
}

// TestArchiveThatIsNotReached: the archive is never called clean while its objects are out of reach.
func TestArchiveThatIsNotReached(t *testing.T) {
	for name, lose := range map[string]func(*faultybucket.Bucket) (mend func()){
		"empty mount point": func(b *faultybucket.Bucket) func() {
			mounted := b.Replace(nil)
			return func() { b.Replace(mounted) }
		},
		"directory that hangs": func(b *faultybucket.Bucket) func() {
			mended := make(chan struct{})
			b.SetFault(func(ctx context.Context, _ faultybucket.Request, do func() error) error {
				select {
				case <-mended:
				case <-ctx.Done():
				}
				return do()
			})
			return func() { close(mended) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, never, func(c *cluster) {
				c.write("r", "ana:chat", secret) // the only run, so no pack has runs after the deletion
				c.archiveAll()
				mend := lose(c.bucket)
				ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
				defer cancel()
				r, err := c.job("ana:", true).Run(ctx)
				if err != nil || len(r.NotReached) != 1 || !strings.HasPrefix(r.NotReached[0], "archive: failing") {
					c.Errorf("report: %+v, %v", r, err)
				}
				mend()
				if r = c.erase("ana:", true); !r.Erased {
					c.Errorf("second report: %+v", r)
				}
				if found := c.find(secret); len(found) > 0 {
					c.Errorf("the text is in %v", found)
				}
			})
		})
	}
}

func TestQuietNodesEraseByThemselves(t *testing.T) {
	const after = 20 * time.Second
	inCluster(t, after, func(c *cluster) {
		c.write("purged", "bob:chat", long)
		c.write("kept", "bob:chat", "the checkpoint of this run has the messages of the first one "+strings.Repeat("x", 80_000))
		c.do(200, "GET", "/v1/threads/bob:chat", "")
		c.write("deleted", "ana:chat", secret)
		c.do(201, "PUT", "/v1/stream/plain", secret, "Content-Type", "text/plain")
		time.Sleep(time.Second)

		c.do(200, "PATCH", "/v1/runs/purged", `{"retainMs":0}`)
		c.do(204, "DELETE", "/v1/stream/plain", "")
		if r := c.erase("ana:", false); r.Threads != 1 || r.Erased || r.ErasedBy == nil || int64(*r.ErasedBy) < time.Now().Add(23*time.Hour).UnixMilli() {
			c.Errorf("report: %+v", r)
		}
		time.Sleep(after / 2)
		c.do(410, "POST", "/v1/runs/deleted/events", `{"type":"CUSTOM","name":"late","value":"`+secret+`"}`)
		c.Stop(1)
		c.Open(1)
		await.Until(c, "all nodes have erased", func() bool { return strings.Count(c.do(200, "GET", "/v1/cluster/erasure", ""), `"done"`) == 3 })
		if found := c.find(secret, 0, 1, 2); len(found) > 0 {
			c.Errorf("the text is in %v", found)
		}
	})
}
