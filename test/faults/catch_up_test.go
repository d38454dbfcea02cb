//go:build e2e

package faults

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

var stateFlag = flag.Int("faults.state", tier.Pick(200, 2000), "megabytes of events that a new node must copy, at least 200; 0: skip that test")

const (
	// bulkBytes is the size of each event of [bulk].
	bulkBytes = 100_000
	// bulkPerSecond is how many of them are written while the new node catches up: 8 MB.
	bulkPerSecond = 80
)

// TestCatchUp adds a node to a cluster with a large state while clients write. The node must need only one snapshot, and
// must not be ready while it is far behind.
func TestCatchUp(t *testing.T) {
	if *stateFlag == 0 {
		t.Skip("-faults.state is 0")
	}
	c := prepare(t, mathrand.New(mathrand.NewPCG(seeds()[0], 0)), t.TempDir())
	c.bootstrap()
	b := &bulk{t: t, client: newClient(t, client.Config{Servers: c.URLs(), RetryFor: settles})}
	b.write(func() bool { return b.runs.Load()*bulkBytes < int64(*stateFlag)*1e6 })

	ctx, stop := context.WithCancel(t.Context())
	tick := time.NewTicker(time.Second / bulkPerSecond)
	var writing sync.WaitGroup
	writing.Go(func() { b.write(func() bool { <-tick.C; return ctx.Err() == nil }) })
	defer tick.Stop()
	defer writing.Wait()
	defer stop()

	n, began, before := c.lay(4), time.Now(), b.runs.Load()
	n.args = []string{"--join", c.nodes[0].URL()}
	c.start(n)
	snapshots := func() int {
		log, err := os.ReadFile(n.LogFile)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(log), "Installed remote snapshot")
	}
	var asked int64 // the runs that were written before the last request
	await.Within(t, settles+time.Duration(*stateFlag)*time.Second/2, "the new node is ready", func() bool {
		if snapshots() > 1 {
			t.Fatalf("after %v and %d snapshots, the new node is not ready", time.Since(began), snapshots())
		}
		asked = b.runs.Load()
		return n.Ready()
	})
	status, err := c.Client.Cluster(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range status.Nodes {
		if m.ID == n.ID && m.Lag > 1100+uint64(b.runs.Load()-asked) { // the limit is 1,000, and the load continues
			t.Errorf("the new node is ready, and %d entries behind", m.Lag)
		}
	}
	c.Settle("n1", "n2", "n3", "n4")
	if got := snapshots(); got != 1 {
		t.Errorf("the new node got %d snapshots", got)
	}
	took := time.Since(began)
	t.Logf("caught up with %d MB in %v, during %.1f MB/s of appends", *stateFlag, took.Round(time.Second), float64(b.runs.Load()-before)*bulkBytes/1e6/took.Seconds())
}

// bulk writes runs with one large event each. The events are random, so that compression does not remove them.
type bulk struct {
	t      *testing.T
	client *client.Client
	runs   atomic.Int64
}

// write keeps several writers busy. Each asks more before each run.
func (b *bulk) write(more func() bool) {
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			noise := make([]byte, bulkBytes/4*3)
			for more() {
				rand.Read(noise)
				id := event.RunID(fmt.Sprint("bulk-", b.runs.Add(1)))
				_, err := b.client.Append(b.t.Context(), event.Batch{Run: id, Producer: &event.Producer{ID: "bulk"}, Events: events(
					`{"type":"RUN_STARTED"}`,
					`{"type":"CUSTOM","name":"bulk","value":"`+base64.StdEncoding.EncodeToString(noise)+`"}`,
					`{"type":"RUN_FINISHED"}`,
				)})
				if err != nil {
					b.t.Errorf("%s: %v", id, err)
					return
				}
			}
		})
	}
	writers.Wait()
}
