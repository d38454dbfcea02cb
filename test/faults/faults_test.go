//go:build e2e

package faults

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/queues"
	"github.com/runlog/runlog/internal/test/tier"
)

var (
	seedFlag    = flag.Uint64("faults.seed", 0, "repeat the faults of this seed")
	forFlag     = flag.Duration("faults.for", 0, "how long faults go on for each seed; 0: as the tier says")
	onlyFlag    = flag.String("faults.only", "", "nemeses to deal, by their names, comma-separated; none: all")
	loadFlag    = flag.Int("faults.load", 2, "writers that append whole runs all the time")
	partiesFlag = flag.Int("faults.parties", 5, "how many runs are used at a time")
)

// seeds returns an even and an odd seed, or the one of -faults.seed.
func seeds() []uint64 {
	if *seedFlag != 0 {
		return []uint64{*seedFlag}
	}
	fresh := 2 + 2*uint64(rand.Uint32())
	return tier.Pick([]uint64{2*tier.SeedOffset + 2, 2*tier.SeedOffset + 7}, []uint64{fresh, fresh + 1})
}

// TestFaults lets clients use one run after the other while nemeses cause faults. Then it ends all faults, and
// compares what the clients saw with the content of the nodes. Beside them, hosts claim the runs of package
// queues. With an odd seed, the cluster has an archive.
func TestFaults(t *testing.T) {
	for _, seed := range seeds() {
		usual := 15 * time.Second
		if seed%2 == 1 { // an archive adds kinds of faults
			usual = 40 * time.Second
		}
		lasts := cmp.Or(*forFlag, tier.Pick(usual, 5*time.Minute))
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { testFaults(t, seed, lasts) })
	}
}

func testFaults(t *testing.T, seed uint64, lasts time.Duration) {
	dir, err := os.MkdirTemp("", "runlog-faults-")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("seed %d; again with: go test -tags e2e ./test/faults -run TestFaults -faults.seed %d -faults.for %v", seed, seed, lasts)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("seed %d; logs of the nodes are in %s", seed, dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	rnd := rand.New(rand.NewPCG(seed, 0))
	c := found(t, rnd, dir, seed%2 == 1)
	all := available(c)
	if shared != "" {
		t.Logf("no links are cut and no disk is filled: %s", shared)
	}
	if *onlyFlag != "" {
		all = slices.DeleteFunc(all, func(n nemesis) bool { return !slices.Contains(strings.Split(*onlyFlag, ","), n.name) })
	}
	if len(all) == 0 {
		t.Fatalf("no nemesis is called %q here", *onlyFlag)
	}
	g := &gathering{t: t, servers: c.URLs(), seed: seed, began: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	more, enough := context.WithCancel(ctx)
	g.begin(ctx, more)
	load := g.startLoad(ctx, more, *loadFlag)
	claims := queues.Start(t, client.Config{Servers: c.URLs(), HTTPClient: newWeb()}, seed, time.Second)
	defer g.playing.Wait()
	defer load.wait.Wait()
	defer cancel()
	struck := map[string]int{}
	for d := (&deck{rnd: rnd, all: all}); time.Since(g.began) < lasts && !t.Failed(); {
		for _, name := range c.strike(d.deal()) {
			struck[name]++
		}
	}
	enough()
	over := time.AfterFunc(settles, cancel) // there are no more faults, so each run must end
	g.playing.Wait()
	if !over.Stop() {
		t.Errorf("some runs had not ended %v after the last fault", settles)
	}
	claimed := claims.Check(settles)
	load.check(c)
	found := g.judge(c, dir)
	for _, a := range found {
		t.Error(a)
	}
	if c.archive != "" {
		c.checkArchive()
	}
	t.Log(g.summary(struck, len(found)) + "\nclaims      " + claimed)
}

// gathering is all parties together.
type gathering struct {
	t       *testing.T
	servers []string
	seed    uint64
	began   time.Time

	playing sync.WaitGroup
	mu      sync.Mutex
	parties []*party
}

// begin keeps a number of parties running. When one ends, the next begins, until more is done.
func (g *gathering) begin(ctx, more context.Context) {
	for range *partiesFlag {
		g.playing.Go(func() {
			for more.Err() == nil {
				g.next().play(ctx)
			}
		})
	}
}

func (g *gathering) next() *party {
	g.mu.Lock()
	defer g.mu.Unlock()
	k := uint64(len(g.parties))
	p := &party{t: g.t, began: g.began, servers: g.servers, seed: g.seed + k, leased: k%3 > 0}
	p.h.Run = event.RunID(fmt.Sprint("run-", k))
	g.parties = append(g.parties, p)
	return p
}
