//go:build e2e

package archive_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/server/archive"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
	"github.com/runlog/runlog/server/archive/tables"
)

// The intervals of the tests. Virtual time is not free, because the nodes send heartbeats.
const (
	packEvery = 20 * time.Second
	never     = 1000 * time.Hour
)

// cluster is three nodes with a bucket, in virtual time.
type cluster struct {
	*testing.T
	*testcluster.Cluster
	bucket *faultybucket.Bucket
	// transcripts has what each run that is not deleted must return.
	transcripts map[string]string
}

// bubble runs a test in virtual time.
func bubble(t *testing.T, f func(*testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, f)
}

// start starts a cluster whose archive is off. adjust can be nil.
func start(t *testing.T, b *faultybucket.Bucket, roundEvery time.Duration, adjust testcluster.Option) *cluster {
	nodes := testcluster.Start(t, func(_ int, cfg *testcluster.Config) {
		cfg.Archive = archive.Config{Store: b, PackEvery: packEvery, RoundEvery: roundEvery}
	}, adjust)
	return &cluster{T: t, Cluster: nodes, bucket: b, transcripts: make(map[string]string)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitStatus waits until holds is true of the status, and returns how long that took.
func (c *cluster) awaitStatus(what string, holds func(event.ArchiveStatus) bool) time.Duration {
	c.Helper()
	began := time.Now()
	await.Value(c, "the status shows: "+what, c.status, holds)
	return time.Since(began)
}

func (c *cluster) awaitProblem(code string) {
	c.Helper()
	c.awaitStatus(fmt.Sprintf("problem %q", code), func(s event.ArchiveStatus) bool { return s.Problem == code })
}

func (c *cluster) awaitPacked() time.Duration {
	c.Helper()
	return c.awaitStatus("end of packing", func(s event.ArchiveStatus) bool { return s.WaitingRuns == 0 })
}

func (c *cluster) awaitErased() time.Duration {
	c.Helper()
	return c.awaitStatus("erasure", func(s event.ArchiveStatus) bool { return s.OldestErasureAt == nil })
}

func (c *cluster) status() event.ArchiveStatus {
	c.Helper()
	s, err := c.Node(c.Follower()).Archive.Status(c.Context())
	must(c.T, err)
	return s
}

func (c *cluster) trySet(change event.ArchiveChange) error {
	defer synctest.Wait() // Set returns at the moment at which the leader begins to act
	return c.Node(c.Follower()).Archive.Set(c.Context(), change)
}

func (c *cluster) on(keepLocalMs int64) {
	c.Helper()
	must(c.T, c.trySet(event.ArchiveChange{Enabled: new(true), KeepLocalMs: &keepLocalMs}))
}

func (c *cluster) off() {
	c.Helper()
	must(c.T, c.trySet(event.ArchiveChange{Enabled: new(false)}))
}

// end creates runs with one message each, and ends them.
func (c *cluster) end(ids ...string) {
	c.Helper()
	i := c.Leader()
	for _, id := range ids {
		c.Must(201, i, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%[1]q}`, id))
		c.Must(200, i, "POST", "/v1/runs/"+id+"/events", fmt.Sprintf(`[{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"},
			{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":%[1]q},{"type":"TEXT_MESSAGE_END","messageId":"m"},
			{"type":"RUN_FINISHED","runId":%[1]q,"threadId":%[1]q}]`, id))
		c.transcripts[id] = c.Must(200, i, "GET", "/v1/runs/"+id+"/transcript", "")
	}
}

func (c *cluster) delete(id string) {
	c.Helper()
	c.Must(204, c.Leader(), "DELETE", "/v1/runs/"+id, "")
	delete(c.transcripts, id)
}

// awaitDropped waits until no node has copies of archived runs.
func (c *cluster) awaitDropped() {
	c.Helper()
	c.awaitPacked()
	await.Pass(2 * time.Second)
}

// folder returns the beginning of the cluster's keys.
func (c *cluster) folder() string { return c.Node(c.Leader()).State.ClusterID() + "/" }

// keys returns the sorted keys in the cluster's folder that begin with prefix.
func (c *cluster) keys(prefix string) []string {
	prefix = c.folder() + prefix
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.bucket.Objects())), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

func (c *cluster) writes() int {
	return c.bucket.Count(faultybucket.Put, "") + c.bucket.Count(faultybucket.Delete, "")
}

// outsideBubble calls a function in real time. The readers of Parquet files share decoders with channels, and two bubbles must
// not use the same channel.
var outsideBubble = func() func(func()) {
	calls, done := make(chan func()), make(chan struct{})
	go func() {
		for f := range calls {
			f()
			done <- struct{}{}
		}
	}()
	return func(f func()) { calls <- f; <-done }
}()

// rowsIn returns the sorted ids in all files of the table of runs.
func rowsIn(t *testing.T, objects map[string][]byte, folder string) (ids []string) {
	type row struct {
		RunID string `parquet:"run_id"`
	}
	for key, file := range objects {
		if strings.HasPrefix(key, folder+"tables/runs/") {
			var rows []row
			var err error
			outsideBubble(func() { rows, err = parquet.Read[row](bytes.NewReader(file), int64(len(file))) })
			if err != nil {
				t.Errorf("%s: %v", key, err)
			}
			for _, r := range rows {
				ids = append(ids, r.RunID)
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// checkReads checks that each node responds as before the runs moved.
func (c *cluster) checkReads() {
	c.Helper()
	c.Settle()
	for id, want := range c.transcripts {
		for i := range 3 {
			if got := c.Must(200, i, "GET", "/v1/runs/"+id+"/transcript", ""); got != want {
				c.Errorf("node %d answers %s, want %s", i, got, want)
			}
		}
	}
}

// awaitTidy waits until the bucket has exactly the packs of the state with their tables, and one row for each run.
func (c *cluster) awaitTidy() {
	c.Helper()
	await.Until(c, "the bucket is tidy", func() bool {
		var want []string
		folder := c.folder()
		must(c.T, c.Node(c.Leader()).State.EachPack(c.Context(), func(p fsm.Pack) error {
			if p.ID.Cluster+"/" != folder {
				return nil
			}
			want = append(want, folder+"packs/"+p.ID.Name())
			for _, key := range tables.Keys(p.LastEnd, p.ID.Name()) {
				if p.RetiredAt == 0 {
					want = append(want, folder+key)
				}
			}
			return nil
		}))
		slices.Sort(want)
		return slices.Equal(slices.Concat(c.keys("packs/"), c.keys("tables/")), want) &&
			slices.Equal(rowsIn(c.T, c.bucket.Objects(), folder), slices.Sorted(maps.Keys(c.transcripts)))
	})
}

// verify checks that the cluster could be restored from the bucket.
func (c *cluster) verify() {
	c.Helper()
	c.awaitStatus("complete backup", func(s event.ArchiveStatus) bool { return s.BackupLagMs == 0 && s.BaseAt != nil })
	source := c.source()
	var report backup.Report
	var err error
	c.bucket.SetFault(nil)
	outsideBubble(func() { report, err = backup.Verify(context.Background(), source) })
	if err != nil || len(report.Problems) > 0 {
		c.Errorf("the archive is not intact: %v %v", err, report.Problems)
	}
}

func (c *cluster) source() backup.Source {
	return backup.Source{Archive: c.bucket, Cluster: strings.TrimSuffix(c.folder(), "/"), Dir: c.TempDir()}
}

// failing returns a fault that fails the requests of one kind with part in their key.
func failing(op faultybucket.Op, part string) faultybucket.Fault {
	return func(_ context.Context, r faultybucket.Request, do func() error) error {
		if r.Op == op && strings.Contains(r.Key, part) {
			return bucket.ErrDenied
		}
		return do()
	}
}
