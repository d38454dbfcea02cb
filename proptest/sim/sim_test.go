//go:build e2e

package sim

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/proptest/sim/program"
)

var (
	firstSeed = flag.Uint64("first", 0, "the first seed")
	seedCount = flag.Uint64("seeds", 0, "how many seeds to play; 0: the tier decides")
	without   program.Features
)

func init() {
	flag.Var(&without, "without", fmt.Sprint("leave out some of ", program.AllFeatures(), ", separated by commas"))
}

func seeds(usual, soak int) (all []uint64) {
	if *seedCount == 0 {
		return tier.Seeds(usual, soak)
	}
	for n := range *seedCount {
		all = append(all, *firstSeed+n)
	}
	return all
}

// TestSimulation plays some seeds, and checks the laws. With -v, it counts what has occurred.
func TestSimulation(t *testing.T) { playAll(t, seeds(10, 3000), newSetting, situations()) }

// TestSimulationOfJobs does the same with the features of a queue.
func TestSimulationOfJobs(t *testing.T) {
	playAll(t, seeds(5, 1500), newSettingOfJobs, situationsOfJobs())
}

func playAll(t *testing.T, seeds []uint64, settingOf func(uint64) setting, wanted []situation) {
	seen := tally{wanted: wanted}
	t.Cleanup(func() { t.Log(&seen) })
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			seen.add(play(t, settingOf(seed)))
		})
	}
}

// toldStory is set when a failure has printed its programs and its history. Later ones print only the broken laws.
var toldStory atomic.Bool

// play runs one seed and checks the laws.
func play(t *testing.T, set setting) *history {
	var h *history
	synctest.Test(t, func(t *testing.T) {
		s := start(t, set)
		h = s.history
		s.judged(s.run)
		if s.drills && !t.Failed() {
			drill := s.newDrill()
			h.drill = drill.history
			drill.judged(drill.runDrill)
		}
	})
	return h
}

// judged runs a simulation, stops it, and reports the broken laws, also after a fatal error of the cluster.
func (s *simulation) judged(run func()) {
	defer func() {
		s.cancel()
		s.goroutines.Wait()
		report(s.t, s.history)
	}()
	run()
}

func report(t *testing.T, h *history) {
	broken := slices.DeleteFunc(h.judge(), h.excuses)
	if len(broken) == 0 && !t.Failed() {
		return
	}
	var text strings.Builder
	for _, all := range groups(broken, func(v violation) string { return v.law }) {
		fmt.Fprintf(&text, "broken law: %s (%dx)\n", all[0].law, len(all))
		for _, v := range all[:min(len(all), 10)] {
			fmt.Fprintf(&text, "    %s\n", v.text)
		}
	}
	fmt.Fprintf(&text, "A seed does not decide the order of goroutines, so repeat it several times:\n")
	test := "Simulation"
	if h.queue {
		test = "SimulationOfJobs"
	} else if h.deletes {
		test = "SimulationOfDeletions"
	} else if h.refunds {
		test = "SimulationOfApprovals"
	} else if h.overlaps {
		test = "SimulationOfOverlaps"
	}
	fmt.Fprintf(&text, "    go test -tags e2e ./proptest/sim -run '%s$' -first %d -seeds 1 -count 20 -failfast", test, h.seed)
	for _, f := range without {
		fmt.Fprint(&text, " -without ", f)
	}
	if !toldStory.Swap(true) {
		fmt.Fprintf(&text, "\n\n%s", h.story(broken))
	}
	t.Error(text.String())
}

const (
	// stormTime is how long users ask and faults begin.
	stormTime = 10 * time.Second
	// patience is how long the runs may take after that.
	patience = 3 * time.Minute
)

// setting is what a seed decides apart from programs and moments.
type setting struct {
	seed                                      uint64
	nodes, hosts, concurrency, maxTakeovers   int
	lease                                     time.Duration
	hostFaults, nodeFaults, retention, clocks bool
	crashLoop                                 bool              // each host of the storm is killed soon
	agents                                    []event.AgentName // each host serves all of them
	deletes                                   bool              // a user deletes a chat
	refunds                                   bool              // customers ask for refunds, and no program runs
	overlaps                                  bool              // the runs of a chat work at the same time, and no program runs

	// Only the simulation of jobs has the following.
	queue  bool
	keptBy keeper
	drills bool // a backup from the storm is restored afterwards
}

func newSetting(seed uint64) setting {
	d := roll(seed, "setting")
	s := setting{
		seed: seed, nodes: 1, hosts: pick(d, 1, 1, 2), concurrency: pick(d, 1, 2, 100, 100), maxTakeovers: pick(d, 2, 3),
		lease: pick(d, time.Second, 2*time.Second), hostFaults: d.chance(0.8), nodeFaults: d.chance(0.15), retention: d.chance(0.3),
		clocks: d.chance(0.15), agents: []event.AgentName{""},
	}
	if s.crashLoop = s.hostFaults && d.chance(0.25); s.crashLoop {
		s.hosts, s.lease, s.maxTakeovers = 1, time.Second, 100 // the runs survive it as suspects
	}
	if seed%10 == 9 { // three nodes need several times as much CPU
		s.nodes, s.nodeFaults, s.clocks = 3, true, d.chance(0.5)
	}
	return s
}

// generator prefers the programs to which the faults of the seed matter most.
func (s setting) generator() *program.Generator {
	lacks := without
	if s.crashLoop { // a step that crashes its hosts would need too many deaths
		lacks = append(slices.Clip(lacks), "crash")
	}
	if s.drills { // nobody would decide in the drill
		lacks = append(slices.Clip(lacks), "question")
	}
	g := program.New(s.seed, lacks)
	if s.queue {
		g.Prefer("call", "nest")
	}
	if s.deletes {
		g.Prefer("call", "nest", "defer")
	}
	if s.crashLoop {
		g.Prefer("call", "nest", "slow")
	}
	if s.retention {
		g.Prefer("question", "once")
	}
	return g
}

// simulation is one seed while it runs.
type simulation struct {
	*history
	t       *testing.T
	cluster *testcluster.Cluster
	client  *client.Client // of the users
	skews   [3]atomic.Int64
	network atomic.Pointer[network]
	version atomic.Pointer[version]
	pausing chan struct{} // has a token while somebody pauses agents, so that nobody else ends that pause

	ctx        context.Context // ends with the simulation
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
	busy       atomic.Int64 // users who will still do something
	repaired   sync.Map     // by the labels of steps with an outage
	words      atomic.Int64
}

func newSimulation(t *testing.T, h *history) *simulation {
	s := &simulation{history: h, t: t, pausing: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	s.openNetwork()
	s.version.Store(newVersion())
	return s
}

func start(t *testing.T, set setting) *simulation {
	s := newSimulation(t, newHistory(set))
	s.database = newDatabase(s.seed)
	g := s.generator()
	if !s.refunds && !s.overlaps {
		s.plan(g)
	}
	if s.queue {
		s.planJobs(g)
	}
	s.startCluster()
	s.connectUsers()
	s.began = time.Now()
	return s
}

func (s *simulation) connectUsers() {
	transport := s.cluster.Transport()
	transport.DialContext = s.dial
	s.client = s.cluster.Client(client.Config{HTTPClient: &http.Client{Transport: transport}, RetryFor: time.Minute})
}

// run returns when all users are done and all runs have ended, or when that takes too long.
func (s *simulation) run() {
	if s.overlaps {
		s.runOverlaps()
		return
	}
	if s.refunds {
		s.runRefunds()
		return
	}
	if s.retention {
		s.limitRuns()
	}
	s.goroutines.Go(s.observe)
	s.goroutines.Go(s.consume)
	s.act(s.editDuringStorm)
	s.startHosts("host")
	if s.queue {
		s.startOperator()
	}
	s.startUsers()
	s.disturbNodes()
	s.finish()
}

func (s *simulation) finish() {
	s.awaitQuiet()
	if s.deletes {
		s.checkDeletion()
	}
	s.readResults()
	s.checkCopy()
	if s.nodes > 1 {
		s.cluster.RequireSameState()
	}
}

// dice are the random numbers of one actor. They do not depend on the order in which the actors run.
type dice struct{ *rand.Rand }

func roll(seed uint64, actor ...any) dice {
	return dice{rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed, actor))))}
}

func (d dice) chance(p float64) bool { return d.Float64() < p }

func (d dice) upTo(most time.Duration) time.Duration {
	return millis(d.Int64N(most.Milliseconds() + 1))
}

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
