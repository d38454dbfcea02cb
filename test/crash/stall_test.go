//go:build e2e

package crash

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

var (
	stalls    = flag.Int("stalls", tier.Pick(3, 15), "how many leaders TestWriteStall kills")
	transfers = flag.Int("transfers", tier.Pick(5, 15), "how often TestTransferUnseen hands leadership over")
)

// quantiles formats the quantiles of some durations.
func quantiles(took []time.Duration) string {
	slices.Sort(took)
	at := func(percent int) time.Duration { return took[(len(took)-1)*percent/100].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %v, p99 %v, max %v", at(50), at(99), at(100))
}

// appender appends one event after another to a run.
type appender struct {
	cl  *client.Client
	run event.RunID
	seq uint64
}

func (a *appender) append(ctx context.Context) error {
	raw := fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, a.seq)
	if a.seq == 0 {
		raw = `{"type":"RUN_STARTED"}`
	}
	_, err := a.cl.Append(ctx, event.Batch{Run: a.run, Events: []event.Event{{Raw: []byte(raw)}}, Producer: &event.Producer{ID: "writer", Seq: a.seq}})
	a.seq++
	return err
}

// TestWriteStall kills the leader with SIGKILL. It measures how long it then takes until a client that retries
// gets an append acknowledged.
func TestWriteStall(t *testing.T) {
	g := newGroup(t, 3)
	a := &appender{cl: g.Client, run: "r"}
	var took []time.Duration
	for range *stalls {
		g.Settle("n1", "n2", "n3")
		if err := a.append(t.Context()); err != nil {
			t.Fatal(err)
		}
		leader := g.Leader()
		began := time.Now()
		leader.Kill()
		if err := a.append(t.Context()); err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(began))
		g.Restart(leader)
	}
	t.Logf("%d leaders killed; from the kill to the next acknowledged append: %s", len(took), quantiles(took))
	if worst := slices.Max(took); worst > 15*time.Second {
		t.Errorf("a stall of %v", worst)
	}
}

// TestTransferUnseen transfers the leadership during writes. No client gets an error, not even those that do
// not retry.
func TestTransferUnseen(t *testing.T) {
	g := newGroup(t, 3)
	g.Settle("n1", "n2", "n3")
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var tries, failed atomic.Int64
	for _, n := range g.Nodes {
		appendOne(t, g.Client, onceRun(n.URL()), 0, `{"type":"RUN_STARTED"}`)
		wg.Go(func() {
			for ctx.Err() == nil {
				tries.Add(1)
				if status, err := appendPlainly(t.Context(), n.URL()); err != nil || status >= 400 {
					failed.Add(1)
					t.Errorf("%s, tried once: %d, %v", n.ID, status, err)
				}
			}
		})
	}
	a := &appender{cl: g.Client, run: "r"}
	if err := a.append(t.Context()); err != nil {
		t.Fatal(err)
	}
	var took []time.Duration
	for range *transfers {
		before := g.Leader()
		began := time.Now()
		if err := g.Client.TransferLeadership(t.Context()); err != nil {
			t.Errorf("hand over: %v", err)
		}
		if err := a.append(t.Context()); err != nil {
			t.Errorf("after a transfer: %v", err)
		}
		took = append(took, time.Since(began))
		g.Settle("n1", "n2", "n3")
		if g.Leader() == before {
			t.Errorf("%s still leads", before.ID)
		}
	}
	stop()
	wg.Wait()
	t.Logf("%d transfers; from the request to the next acknowledged append: %s; %d appends that were tried once, %d failed",
		len(took), quantiles(took), tries.Load(), failed.Load())
}
