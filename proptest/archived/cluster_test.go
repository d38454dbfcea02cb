//go:build e2e

package archived

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server/archive"
)

// cluster is three nodes and a client of their HTTP API.
type cluster struct {
	*testcluster.Cluster
	t      *testing.T
	bucket *faultybucket.Bucket // nil: the nodes have no archive
}

// start starts a cluster. If settings is not nil, it has an archive that is on, and its nodes keep no copies.
func start(t *testing.T, settings func(node int) archive.Config, options ...testcluster.Option) *cluster {
	c := &cluster{t: t}
	if settings != nil {
		c.bucket = faultybucket.New()
	}
	c.Cluster = testcluster.Start(t, func(i int, cfg *testcluster.Config) {
		if settings != nil {
			cfg.Archive = settings(i)
			cfg.Archive.Store = c.bucket
		}
		for _, option := range options {
			option(i, cfg)
		}
	}, testcluster.ShortLog, testcluster.Log(func(log *raftlog.Config) { log.WallClock = onMillisecond }))
	if settings != nil {
		c.must(200, request{"PUT", archivePath, `{"enabled":true,"keepLocalMs":0}`, nil})
	}
	return c
}

// onMillisecond waits until the time is a whole millisecond, and returns it. A leader counts whole milliseconds from this moment.
// So the leaders of two clusters give the same time to writes that they get at the same moment.
func onMillisecond() time.Time {
	next := time.Now().Add(time.Millisecond - 1).Truncate(time.Millisecond)
	time.Sleep(time.Until(next))
	return next
}

// noCache is the setting of nodes that need the bucket for every read of an archived run.
func noCache(int) archive.Config { return archive.Config{CacheBytes: 1} }

// withoutIndexer is for tests that count requests to the bucket. The indexer would add its own, whenever its round begins.
func withoutIndexer(_ int, cfg *testcluster.Config) { cfg.IndexEvery = 1000 * time.Hour }

const archivePath = "/v1/cluster/archive"

// request is an HTTP request. header has pairs of name and value.
type request struct {
	method, path, body string
	header             []string
}

func get(path string, header ...string) request { return request{"GET", path, "", header} }

func (r request) String() string { return fmt.Sprintf("%s %s %q", r.method, r.path, r.header) }

// response is what a client sees.
type response struct {
	status int
	header string // those that describe the content
	body   string
	cut    bool // the connection broke before the end
	took   time.Duration
}

func (a response) String() string {
	return fmt.Sprintf("%d %scut=%v after %s: %.600s", a.status, a.header, a.cut, a.took, a.body)
}

// same reports whether two responses differ only in their duration.
func (a response) same(b response) bool {
	a.took = b.took
	return a == b
}

// is reports whether the response is a problem.
func (a response) is(status int, code string) bool {
	return a.status == status && (a.body == "" || strings.Contains(a.body, `"code":"`+code+`"`)) // HEAD has no body
}

var contentHeaders = []string{
	"Content-Type", "Cache-Control", "Run-Epoch", "Stream-Next-Offset", "Stream-Up-To-Date", "Stream-Closed",
}

// clusterInETag matches the digits by which the ETags of two clusters differ.
var clusterInETag = regexp.MustCompile(`:\d{20}`)

// send sends a request to a node and reads the whole response.
func (c *cluster) send(node int, r request) (a response) {
	began := time.Now()
	defer func() { a.took = time.Since(began) }()
	got := c.Send(node, r.method, r.path, r.body, r.header...)
	a = response{status: got.Status, body: got.Body, cut: got.Err != nil}
	for _, name := range contentHeaders {
		if value := got.Header.Get(name); value != "" {
			a.header += name + ": " + value + "; "
		}
	}
	if strings.Contains(r.path, "/runs/") { // that of a plain stream is random
		a.header += clusterInETag.ReplaceAllString(got.Header.Get("ETag"), ":")
	}
	return a
}

// must sends a request to the leader and requires a status.
func (c *cluster) must(status int, r request) response {
	c.t.Helper()
	a := c.send(c.leader(), r)
	if a.status != status || a.cut {
		c.t.Fatalf("%s: want %d, got %s", r, status, a)
	}
	return a
}

// leader waits until there is a leader and all running nodes have its state.
func (c *cluster) leader() int {
	c.t.Helper()
	c.Settle()
	return c.Leader()
}

func (c *cluster) status() (s event.ArchiveStatus) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.must(200, get(archivePath)).body), &s); err != nil {
		c.t.Fatal(err)
	}
	return s
}

// moveAll moves all ended runs to the bucket, and waits until the nodes have dropped their copies.
func (c *cluster) moveAll() {
	c.t.Helper()
	c.must(200, request{"PUT", archivePath, `{"enabled":true,"keepLocalMs":0}`, nil})
	await.Value(c.t, "all ended runs are archived", c.status, func(s event.ArchiveStatus) bool {
		return s.WaitingRuns == 0 && s.BackupLagMs == 0 && s.BaseAt != nil
	})
	await.Pass(2 * time.Second) // more than all timers between a pack and its drop
}
