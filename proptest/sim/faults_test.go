//go:build e2e

package sim

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/logstore"
)

// nodeFault is something that happens to node i. cause returns when it is over.
type nodeFault struct {
	name  string
	fits  func(*simulation) bool
	cause func(s *simulation, d dice, i int)
}

var nodeFaults = []nodeFault{
	{"restarts", func(s *simulation) bool { return s.nodeFaults }, func(s *simulation, d dice, i int) {
		s.cluster.Stop(i)
		time.Sleep(d.upTo(2 * time.Second))
		s.cluster.Open(i)
	}},
	{"is cut off", func(s *simulation) bool { return s.nodes > 1 }, func(s *simulation, d dice, i int) {
		s.cluster.Isolate(i)
		time.Sleep(d.upTo(3 * time.Second))
		s.cluster.Heal(i)
	}},
	{"loses packets until it is stale", func(s *simulation) bool { return s.nodes > 1 }, func(s *simulation, d dice, i int) {
		sick, from := raft.ServerAddress(fmt.Sprint("n", i+1)), pick(d, 0, 1000) // all packets, or only large ones
		s.cluster.Fabric.Lose(func(p fabric.Packet) bool { return (p.From == sick || p.To == sick) && p.Bytes >= from })
		time.Sleep(12*time.Second + d.upTo(8*time.Second))
		s.cluster.Fabric.Lose(nil)
	}},
	{"hands over", func(s *simulation) bool { return s.nodes > 1 }, func(s *simulation, _ dice, i int) {
		_ = s.cluster.Node(i).TransferLeadership(s.ctx) // a follower refuses
	}},
	{"gets another clock", func(s *simulation) bool { return s.clocks }, (*simulation).changeClock},
	{moved, func(s *simulation) bool { return s.queue && s.nodeFaults }, (*simulation).move},
}

func wrongClock(d dice) time.Duration {
	return pick(d, -30*time.Second, -4*time.Second, 4*time.Second, time.Hour)
}

// startCluster opens the nodes. All hosts and users have the clock of the bubble. If all nodes differ from it, the clocks of
// the hosts are wrong.
func (s *simulation) startCluster() {
	if d := roll(s.seed, "clocks"); s.clocks && d.chance(0.6) {
		skew := wrongClock(d)
		s.note("", fmt.Sprintf("the clocks of the nodes are %v ahead of the hosts", skew), nil)
		for i := range s.nodes {
			s.skews[i].Store(int64(skew))
		}
	}
	start := testcluster.StartOne
	if s.nodes > 1 {
		start = testcluster.Start
	}
	s.cluster = start(s.t, func(i int, cfg *testcluster.Config) {
		cfg.WallClock = func() time.Time { return time.Now().Add(time.Duration(s.skews[i].Load())) }
		cfg.IndexEvery, cfg.LogStore = time.Hour, logstore.Bolt // nobody searches, and a WAL begins with a large file
		if !s.nodeFaults && !s.clocks && !s.drills {            // the node never restarts
			inMemory(i, cfg)
		}
	})
}

var inMemory = testcluster.Log(func(cfg *raftlog.Config) {
	cfg.WrapLogStore = func(raft.LogStore) raft.LogStore { return raft.NewInmemStore() }
})

// changeClock sets the clock of one node wrong or right, and causes an election. Of three nodes, only the first has this fault.
func (s *simulation) changeClock(d dice, _ int) {
	skew := pick(d, 0, wrongClock(d))
	if s.nodes > 1 {
		skew += time.Duration(s.skews[1].Load())
	}
	before := time.Duration(s.skews[0].Swap(int64(skew)))
	s.note("", fmt.Sprintf("the clock of n1 is %v ahead of the hosts", skew), func(moment) { s.leapt = s.leapt || s.nodes == 1 && skew > before })
	if s.nodes == 1 {
		s.cluster.Restart(0)
	}
	for tries := 0; s.nodes > 1 && tries < 3 && (tries == 0 || s.cluster.Leader() != 0); tries++ {
		_ = s.cluster.Node(s.cluster.Leader()).TransferLeadership(s.ctx) // it can fail during an election
	}
}

// disturbNodes causes one fault after the other during the storm.
func (s *simulation) disturbNodes() {
	d := roll(s.seed, "nodes")
	fitting := func() []nodeFault { return where(nodeFaults, func(f nodeFault) bool { return f.fits(s) }) }
	for pause := d.upTo(stormTime / 2); len(fitting()) > 0 && time.Since(s.began)+pause < stormTime; pause = time.Second + d.upTo(stormTime) {
		time.Sleep(pause)
		s.disturb(d, pick(d, fitting()...))
	}
}

func (s *simulation) disturb(d dice, f nodeFault) {
	i := pick(d, d.IntN(s.nodes), s.cluster.Leader())
	during := &disturbance{fault: f.name, to: stormTime + patience}
	s.note("", fmt.Sprintf("n%d %s", i+1, f.name), func(now moment) { during.from, s.disturbances = now.at, append(s.disturbances, during) })
	f.cause(s, d, i)
	s.note("", "that fault is over", func(now moment) { during.to = now.at })
}

// limitRuns lets the cluster purge runs because of their number, while their users still work.
func (s *simulation) limitRuns() {
	kept := pick[int64](roll(s.seed, "retention"), 1, 2, 5, 100)
	s.note("", fmt.Sprintf("retention keeps %d runs", kept), nil)
	if err := s.client.SetRetention(s.ctx, event.Retention{MaxRuns: &kept}); err != nil {
		s.t.Fatal(err)
	}
	if s.forgets() { // the API accepts no time that fits into a seed
		forget := command.SetRetention{MaxRuns: &kept, ForgetAfterMs: new(int64(2000))}
		if _, err := s.cluster.Node(s.cluster.Leader()).Propose(s.ctx, forget); err != nil {
			s.t.Fatal(err)
		}
	}
}

// forgets reports whether the cluster forgets the ids of purged runs. A request must not take longer than that, so the nodes
// of such a seed have no faults.
func (s setting) forgets() bool {
	return s.retention && !s.nodeFaults && !s.clocks && roll(s.seed, "forgetting").chance(0.6)
}

// retainMs gives some runs a short retention time of their own. The least age for the whole cluster is too long for a seed.
func (s *simulation) retainMs(d dice, chance float64) *int64 {
	if !s.retention || !d.chance(chance) {
		return nil
	}
	return new(d.upTo(pick(d, 100*time.Millisecond, 4*time.Second)).Milliseconds())
}
