//go:build e2e

package erase

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/frames"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server/archive"
)

// cluster is three nodes with real files and a bucket, in virtual time.
type cluster struct {
	*testing.T
	*testcluster.Cluster
	bucket *faultybucket.Bucket
}

// inCluster runs a test with a cluster whose nodes erase by themselves after a time.
func inCluster(t *testing.T, eraseAfter time.Duration, test func(*cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t, bucket: faultybucket.New()}
		c.Cluster = testcluster.Start(t, func(i int, cfg *testcluster.Config) {
			cfg.Archive = archive.Config{Store: c.bucket}
			cfg.LogStore = []string{"wal", "bolt", "wal"}[i]
		}, testcluster.Log(func(log *raftlog.Config) { log.EraseAfter = eraseAfter }))
		test(c)
	})
}

// do sends a request to the first node, and returns the response, which must have that status.
func (c *cluster) do(status int, method, path, body string, header ...string) string {
	c.Helper()
	return c.Must(status, 0, method, path, body, header...)
}

// begin writes an open run with a text.
func (c *cluster) begin(run, thread, text string) {
	c.Helper()
	c.do(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q}`, run, thread))
	c.do(200, "POST", "/v1/runs/"+run+"/events", fmt.Sprintf(`[{"type":"TEXT_MESSAGE_START","messageId":%q,"role":"user"},
		{"type":"TEXT_MESSAGE_CONTENT","messageId":%[1]q,"delta":%q},{"type":"TEXT_MESSAGE_END","messageId":%[1]q}]`, run, text))
}

// write writes an ended run with a text.
func (c *cluster) write(run, thread, text string) {
	c.Helper()
	c.begin(run, thread, text)
	c.do(200, "POST", "/v1/runs/"+run+"/events", `{"type":"RUN_FINISHED"}`)
}

func (c *cluster) archiveAll() {
	c.Helper()
	c.do(200, "PUT", "/v1/cluster/archive", `{"enabled":true}`)
	await.Until(c, "the runs are archived", func() bool {
		s, err := c.Node(0).Archive.Status(c.Context())
		return err == nil && s.WaitingRuns == 0 && s.BackupLagMs == 0 && s.BaseAt != nil
	})
}

func (c *cluster) job(prefix string, wait bool) *Job {
	cl, err := client.New(client.Config{Servers: c.URLs()[:1], HTTPClient: c.HTTP})
	if err != nil {
		c.Fatal(err)
	}
	return &Job{Client: cl, Prefix: prefix, Wait: wait, Timeout: 20 * time.Second, Progress: io.Discard}
}

func (c *cluster) erase(prefix string, wait bool) *Report {
	c.Helper()
	report, err := c.job(prefix, wait).Run(c.Context())
	if err != nil {
		c.Fatal(err)
	}
	return report
}

// find returns the objects of the bucket and the files of the nodes that have a text.
func (c *cluster) find(text string, nodes ...int) (found []string) {
	c.Helper()
	synctest.Wait()
	for key, content := range c.bucket.Objects() {
		if frames.Contains(content, text) {
			found = append(found, key)
		}
	}
	for _, i := range nodes {
		err := filepath.WalkDir(c.Dir(i), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			content, err := os.ReadFile(path)
			if frames.Contains(content, text) {
				found = append(found, path)
			}
			return err
		})
		if err != nil {
			c.Fatal(err)
		}
	}
	return found
}

const (
	secret = "SECRET-7f3a9c51e08b"
	never  = 1000 * time.Hour
)

// long is enough for a checkpoint of its thread.
var long = strings.Repeat(secret+" and more ", 4000)

func TestWaitErasesNodesAndBucket(t *testing.T) {
	inCluster(t, never, func(c *cluster) {
		c.write("other", "anabel:chat", "KEPT-51e08b7f3a9c")
		c.write("archived", "ana:chat", long)
		c.write("forked", "ana:forked", "only the fork keeps this")
		c.do(200, "PATCH", "/v1/runs/forked", `{"metadata":{"title":"`+secret+`"}}`)
		c.do(201, "PUT", "/v1/stream/copy", "", "Stream-Forked-From", "/v1/stream/runs/forked")
		c.do(201, "PUT", "/v1/stream/copy-of-copy", "", "Stream-Forked-From", "/v1/stream/copy")
		c.do(204, "DELETE", "/v1/stream/copy", "")
		c.do(201, "PUT", "/v1/schedules/ana:digest", `{"cron":"@every 1000h","input":{"topic":"`+secret+`"}}`)
		c.do(201, "PUT", "/v1/schedules/anabel:digest", `{"cron":"@every 1000h"}`)
		c.archiveAll()
		c.write("waiting", "ana:chat", secret)
		c.begin("open", "ana:open", secret)
		c.begin("large", "ana:open", long)
		if found := strings.Join(c.find(secret, 0), " "); !strings.Contains(found, "packs/") || !strings.Contains(found, ".wal") {
			c.Fatalf("before the erasure, the text is only in %s", found)
		}

		declined := c.job("ana:", true)
		declined.Confirm = func(string) (bool, error) { return false, nil }
		if _, err := declined.Run(c.Context()); !errors.Is(err, ErrDeclined) {
			c.Fatal(err)
		}
		began := time.Now()
		r := c.erase("ana:", true)
		if dropped := c.bucket.DroppedBefore(); dropped.Before(began) {
			c.Errorf("the unfinished uploads of the last %s stay", began.Sub(dropped))
		}
		want := []string{"the fork copy-of-copy keeps the events of run forked: delete the fork"}
		if r.Threads != 3 || r.Schedules != 1 || len(r.Clean) != 4 || r.Erased || r.ErasedBy != nil || !slices.Equal(r.NotReached, want) {
			c.Errorf("report: %+v", r)
		}
		if found := c.find(secret, 0, 1, 2); len(found) > 0 {
			c.Errorf("the text is in %v", found)
		}
		if !strings.Contains(c.do(200, "GET", "/v1/stream/copy-of-copy", ""), "only the fork keeps this") ||
			!strings.Contains(c.do(200, "GET", "/v1/threads/anabel:chat", ""), "KEPT") {
			c.Error("other content was erased")
		}
		c.archiveAll() // the backup continues
		c.do(400, "GET", "/v1/cluster/erasure?index=1000000", "")
	})
}

func TestArchivedChildrenAreErased(t *testing.T) {
	inCluster(t, never, func(c *cluster) {
		c.do(201, "POST", "/v1/runs", `{"runId":"caller","threadId":"chat","holder":"h"}`)
		c.do(200, "POST", "/v1/runs/caller/calls", `{"calls":[{"key":"x","input":{"text":"`+secret+`"}}]}`, "Run-Epoch", "1")
		c.do(202, "POST", "/v1/runs/caller/cancel", `{"withinMs":0}`)
		c.do(201, "PUT", "/v1/stream/tanstack:messages:ana=3Achat", `["`+secret+`"]`, "Content-Type", "application/json")
		c.archiveAll()
		if len(c.find(secret)) == 0 {
			c.Fatal("the bucket lacks the text")
		}
		c.do(204, "DELETE", "/v1/threads/chat?cancel=true&children=true", "")
		if r, found := c.erase("ana:", true), c.find(secret, 0, 1, 2); !r.Erased || r.Streams != 1 || len(found) > 0 {
			c.Errorf("%+v; the text is in %v", r, found)
		}
	})
}
