//go:build e2e

package crash

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

var storedEvents = flag.Int("stored", tier.Pick(8_000, 1_000_000), "how many events the nodes of TestReadyAfterKill hold")

// TestReadyAfterKill measures how long one node, and all nodes, need to be ready after they were killed with
// much data.
func TestReadyAfterKill(t *testing.T) {
	g := newGroup(t, 3)
	const batch, writers = 500, 16
	var writing sync.WaitGroup
	for w := range writers {
		writing.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(w), 0))
			for n := 0; n < *storedEvents/writers && !t.Failed(); n += batch {
				// A run of about a thousand events.
				run := event.RunID(fmt.Sprintf("stored-%d-%d", w, n/1000))
				events := []event.Event{{Raw: []byte(`{"type":"RUN_STARTED"}`)}}
				if n%1000 != 0 {
					events = nil
				}
				for range batch {
					events = append(events, event.Event{Raw: []byte(noise(rnd, 200))})
				}
				if _, err := g.Client.Append(t.Context(), event.Batch{Run: run, Events: events, Producer: &event.Producer{ID: "w", Seq: uint64(n % 1000 / batch)}}); err != nil {
					t.Errorf("%s: %v", run, err)
				}
			}
		})
	}
	writing.Wait()
	start := func(nodes ...*localnode.Node) time.Duration {
		for _, n := range nodes {
			n.Kill()
		}
		began := time.Now()
		g.Restart(nodes...)
		return time.Since(began)
	}
	one, all := start(g.Leader()), start(g.Nodes...)
	t.Logf("%d events: the killed leader was ready after %s, all nodes after %s", *storedEvents, one.Round(time.Millisecond), all.Round(time.Millisecond))
	if one > 30*time.Second || all > 30*time.Second {
		t.Error("that is too long")
	}
}
