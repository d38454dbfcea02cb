//go:build e2e

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/history"
)

// load writes whole runs all the time, in parallel with the parties. So faults hit nodes that are flushing and
// compacting. Each run is one append.
type load struct {
	g     *gathering
	wait  sync.WaitGroup
	tails []atomic.Int64 // for each writer: how many of its runs were acknowledged
}

const loadEvents = 25

// startLoad keeps writers busy until more is done.
func (g *gathering) startLoad(ctx, more context.Context, writers int) *load {
	l := &load{g: g, tails: make([]atomic.Int64, writers)}
	for w := range writers {
		l.wait.Go(func() {
			first := w % len(g.servers)
			servers := slices.Concat(g.servers[first:], g.servers[:first])
			cl := newClient(g.t, client.Config{Servers: servers, RetryFor: settles})
			for more.Err() == nil {
				id := loadRun(w, l.tails[w].Load())
				b := event.Batch{Run: id, Producer: &event.Producer{ID: "load"}, Events: wholeRun(id)}
				// The same batch is sent until it is acknowledged. The run must exist exactly once.
				for _, err := cl.Append(ctx, b); err != nil; _, err = cl.Append(ctx, b) {
					if ctx.Err() != nil {
						return
					}
					if refused(err) {
						g.t.Errorf("%s: an append that nothing speaks against was refused: %v", id, err)
						return
					}
				}
				l.tails[w].Add(1)
			}
		})
	}
	return l
}

func loadRun(writer int, n int64) event.RunID {
	return event.RunID(fmt.Sprintf("load-%d-%d", writer, n))
}

func wholeRun(id event.RunID) []event.Event {
	raws := []string{fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q,"runId":%q}`, id, id)}
	for n := range loadEvents - 2 {
		raws = append(raws, fmt.Sprintf(`{"type":"CUSTOM","name":"load","value":"%d %s"}`, n, strings.Repeat(string(id), 10)))
	}
	return events(append(raws, fmt.Sprintf(`{"type":"RUN_FINISHED","threadId":%q,"runId":%q}`, id, id))...)
}

// check waits for the writers. On every node it reads some of their runs, and the last run of each writer.
func (l *load) check(c *cluster) {
	const some = 50
	l.wait.Wait()
	rnd := rand.New(rand.NewPCG(l.g.seed, 200))
	sum := int64(0)
	for _, n := range c.nodes {
		r := c.replicaOn(n)
		for w := range l.tails {
			acknowledged := l.tails[w].Load()
			if acknowledged == 0 {
				l.g.t.Errorf("writer %d of the load had no run acknowledged", w)
				continue
			}
			if n == c.nodes[0] {
				sum += acknowledged
			}
			for k := range some {
				id := loadRun(w, acknowledged-1)
				if k > 0 {
					id = loadRun(w, rnd.Int64N(acknowledged))
				}
				r.same(id)
			}
		}
	}
	l.g.t.Logf("load        %d runs of %d events acknowledged in %v", sum, loadEvents, time.Since(l.g.began).Round(time.Second))
}

// same compares a run on a node with the events that were sent.
func (r replica) same(id event.RunID) {
	records, want := r.readAll(id), wholeRun(id)
	if len(records) != len(want) {
		r.cluster.t.Errorf("%s on %s has %d events of %d", id, r.node.ID, len(records), len(want))
		return
	}
	var got, sent uint64
	for i := range want {
		got, sent = history.Chain(got, records[i].Raw), history.Chain(sent, want[i].Raw)
	}
	if got != sent {
		r.cluster.t.Errorf("%s on %s has other events than were sent", id, r.node.ID)
	}
}
