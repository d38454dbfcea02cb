package raftlog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/logstore"
)

// history contains the responses that one writer got for its events.
type history struct {
	acked   []string
	unknown map[string]bool
	refused map[string]bool
}

// Nodes and links fail at random. An acknowledged event must be in the log exactly once, an event with an unknown
// outcome at most once, and a rejected one never. All nodes must have the same content. A linearizable read must see
// everything that was acknowledged before it.
func TestNothingIsLostOrDoubled(t *testing.T) {
	t.Parallel()
	for _, seed := range tier.Seeds(2, 30) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			store := []string{logstore.WAL, logstore.Bolt}[seed%2]
			inBubble(t, func(_ string, c *Config) {
				c.LogStore, c.SnapshotBytes, c.TrailingBytes = store, 20<<10, 1
				c.HoldFor = 3 * time.Second
			}, func(t *testing.T, c *cluster) { runChaos(t, c, rand.New(rand.NewPCG(seed, 1)), 6, failNodes) })
		})
	}
}

// The same holds while one election follows the other, single links fail, and the disks need time for each new term.
func TestNothingIsLostInElections(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	for _, seed := range tier.Seeds(2, 30) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			var mu sync.Mutex
			disks := rand.New(rand.NewPCG(seed, 3))
			write := func(uint64) {
				mu.Lock()
				takes := time.Duration(disks.IntN(200)) * time.Millisecond
				mu.Unlock()
				time.Sleep(takes)
			}
			inBubble(t, func(_ string, c *Config) {
				c.WrapVotes = func(inner raft.StableStore) raft.StableStore {
					return &slowVotes{StableStore: inner, t: t, write: write}
				}
			}, func(t *testing.T, c *cluster) { runChaos(t, c, rand.New(rand.NewPCG(seed, 1)), 1, causeElections) })
		})
	}
}

// failNodes cuts nodes off, restarts them, and transfers leadership.
func failNodes(t *testing.T, nodes *running, rnd *rand.Rand) {
	c := nodes.c
	for range 12 {
		time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
		i := rnd.IntN(3)
		addr := raft.ServerAddress(c.nodes[i].id)
		switch rnd.IntN(4) {
		case 0: // the node loses its network, sometimes until it needs a snapshot
			c.fabric.Isolate(addr)
			time.Sleep(time.Duration(rnd.Int64N(int64(2 * lostAfter))))
			c.fabric.Heal(addr)
		case 1, 2: // nodes die and return
			nodes.restart(t, i)
		case 3:
			_ = c.nodes[i].TransferLeadership(t.Context())
		}
	}
}

// causeElections cuts and heals single links, and tells nodes to stand for election.
func causeElections(t *testing.T, nodes *running, rnd *rand.Rand) {
	c := nodes.c
	for range 200 {
		time.Sleep(time.Duration(rnd.IntN(400)) * time.Millisecond)
		i := rnd.IntN(3)
		a, b := c.nodes[i], c.nodes[(i+1+rnd.IntN(2))%3]
		switch rnd.IntN(3) {
		case 0:
			c.fabric.Cut(a.server().Address, b.server().Address)
		case 1:
			c.fabric.Heal(a.server().Address)
		case 2:
			a.leaderTransfer.nominate(t.Context(), b.server())
		}
	}
	for _, n := range c.nodes {
		c.fabric.Heal(n.server().Address)
	}
	time.Sleep(15 * time.Second)
}

// runChaos lets some writers append while faults run, and then checks what the nodes have.
func runChaos(t *testing.T, c *cluster, rnd *rand.Rand, writers int, faults func(*testing.T, *running, *rand.Rand)) {
	ctx, cancel := context.WithCancel(t.Context())
	nodes := &running{c: c}
	var wg sync.WaitGroup
	histories := make([]history, writers)
	for w := range histories {
		seed := rnd.Uint64()
		wg.Go(func() { histories[w] = write(ctx, t, nodes, w, rand.New(rand.NewPCG(seed, 2))) })
	}
	faults(t, nodes, rnd)
	cancel()
	wg.Wait()
	c.leader()
	if _, err := c.nodes[0].Propose(t.Context(), producing(appendOf("end", `{}`), "end", 0)); err != nil {
		t.Fatalf("after all: %v", err)
	}
	c.settle()
	for w, h := range histories {
		checkHistory(t, c, event.RunID(fmt.Sprintf("run-%d", w)), h)
	}
}

// running gives access to the nodes while they stop and start. Its lock is never held while virtual time must pass.
type running struct {
	mu sync.Mutex
	c  *cluster
}

func (r *running) get(i int) (*Node, *fakeState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.c.nodes[i].Node, r.c.nodes[i].fake
}

// restart takes node i away from its users, closes it, and opens it again.
func (r *running) restart(t *testing.T, i int) {
	n, _ := r.get(i)
	addr := raft.ServerAddress(r.c.nodes[i].id)
	r.c.fabric.Isolate(addr)
	if err := n.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	r.c.fabric.Heal(addr)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.c.start(i)
}

// write appends to its own run through random nodes. Some of its appends can be repeated safely and others cannot.
func write(ctx context.Context, t *testing.T, nodes *running, w int, rnd *rand.Rand) history {
	h := history{unknown: map[string]bool{}, refused: map[string]bool{}}
	run := event.RunID(fmt.Sprintf("run-%d", w))
	for seq := 0; ctx.Err() == nil; seq++ {
		raw := fmt.Sprintf(`{"w":%d,"seq":%d}`, w, seq)
		a := appendOf(run, raw)
		switch w % 3 {
		case 0:
			producing(a, "p", uint64(seq))
		case 1:
			expecting(a, event.Offset(len(h.acked)+len(h.unknown)))
		}
		n, state := nodes.get(rnd.IntN(3))
		r, err := n.Propose(context.Background(), a)
		var read error = errors.New("not tried")
		if err == nil && rnd.IntN(5) == 0 {
			read = n.ReadIndex(context.Background())
		}
		if read == nil && state.Applied() < r.Index {
			t.Errorf("a read index led to entry %d, before the acknowledged %d", state.Applied(), r.Index)
		}
		switch {
		case err == nil && r.Refusal == nil:
			h.acked = append(h.acked, raw)
		case errors.Is(err, ErrOutcomeUnknown):
			h.unknown[raw] = true
			if w%3 == 1 {
				return h // it does not know the end of its run
			}
		case err == nil, errors.Is(err, ErrUnavailable), errors.Is(err, ErrClosed):
			h.refused[raw] = true
		default:
			t.Errorf("writer %d: %v", w, err)
		}
		time.Sleep(time.Duration(rnd.IntN(200)) * time.Millisecond)
	}
	return h
}

func checkHistory(t *testing.T, c *cluster, run event.RunID, h history) {
	t.Helper()
	got := c.nodes[0].fake.raws(run)
	for _, n := range c.nodes[1:] {
		if !slices.Equal(n.fake.raws(run), got) {
			t.Errorf("%s: %s holds something else than n1", run, n.id)
		}
	}
	count := map[string]int{}
	for _, raw := range got {
		count[raw]++
		if h.refused[raw] {
			t.Errorf("%s: %s was not to be written", run, raw)
		}
		if count[raw] > 1 {
			t.Errorf("%s: %s is there %d times", run, raw, count[raw])
		}
	}
	for _, raw := range h.acked {
		if count[raw] != 1 {
			t.Errorf("%s: acknowledged %s is there %d times", run, raw, count[raw])
		}
	}
	if len(h.acked) == 0 {
		t.Errorf("%s: nothing was acknowledged", run)
	}
	t.Logf("%s: %d acknowledged, %d unknown, %d not written", run, len(h.acked), len(h.unknown), len(h.refused))
}
