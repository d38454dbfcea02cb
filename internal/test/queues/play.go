package queues

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

const (
	lease        = time.Second
	window       = 4 * time.Second // the takeover window of all runs
	maxTakeovers = 2
	runPrefix    = "queues-"
)

// The agents beside the one without a name.
const (
	late   event.AgentName = "late"   // its hosts are full for longer than a window
	absent event.AgentName = "absent" // it has no host
)

// Play is the users and hosts of one schedule, and what they saw.
type Play struct {
	t      testing.TB
	config client.Config
	client *client.Client
	users  sync.WaitGroup
	hosts  sync.WaitGroup

	stopUsers, stopHosts func()

	mu     sync.Mutex
	plans  map[event.RunID]client.NewRun // all creations that were sent
	acked  []event.RunID
	grants []grant
	lives  map[event.AgentName][]signOfLife
}

// signOfLife is a claim of a full host that got a response. The nodes' clocks can be wrong, so an offset says when
// this was in the stream of changes.
type signOfLife struct {
	sent, responded time.Time
	changes         event.Offset // the tail after the response
}

// Start begins the users and the hosts. A user pauses for about the given time between two requests. config needs an
// HTTPClient with a Transport.
func Start(t testing.TB, config client.Config, seed uint64, pause time.Duration) *Play {
	web := *config.HTTPClient
	web.Transport, config.HTTPClient = userClock{web.Transport}, &web
	p := &Play{t: t, config: config, plans: map[event.RunID]client.NewRun{}, lives: map[event.AgentName][]signOfLife{}}
	rnd := rand.New(rand.NewPCG(seed, 37))
	p.client = p.connect(rnd)
	using, stopUsers := context.WithCancel(t.Context())
	hosting, stopHosts := context.WithCancel(t.Context())
	p.stopUsers = func() { stopUsers(); p.users.Wait() }
	p.stopHosts = func() { stopHosts(); p.hosts.Wait() }
	t.Cleanup(p.stopUsers)
	t.Cleanup(p.stopHosts)

	began := time.Now()
	for i := range 2 {
		u := &user{actor: p.actor(rnd), prefix: fmt.Sprint(runPrefix, i, "-"), pause: pause}
		p.users.Go(func() { u.play(using) })
	}
	taker := p.actor(rnd)
	p.users.Go(func() { taker.acquireRuns(using, pause) })
	for _, agent := range []event.AgentName{"", late} {
		full := p.actor(rnd)
		p.note(func() { p.lives[agent] = []signOfLife{{sent: began, responded: began}} }) // no window begins earlier
		p.hosts.Go(func() { full.stayAlive(hosting, agent) })
		for i, prefix := range []string{runPrefix, runPrefix, tenants[0]} {
			h := &host{p.actor(rnd), fmt.Sprint("host-", agent, i), agent, prefix}
			p.hosts.Go(func() { h.play(hosting) })
		}
	}
	return p
}

// connect returns a client that begins with a random node.
func (p *Play) connect(rnd *rand.Rand) *client.Client {
	config := p.config
	config.Servers = slices.Clone(config.Servers)
	rnd.Shuffle(len(config.Servers), func(i, k int) { config.Servers[i], config.Servers[k] = config.Servers[k], config.Servers[i] })
	c, err := client.New(config)
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

// note changes what the play has seen.
func (p *Play) note(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// actor is one goroutine of a play.
type actor struct {
	p   *Play
	c   *client.Client
	rnd *rand.Rand
}

func (p *Play) actor(rnd *rand.Rand) actor { return actor{p, p.connect(rnd), rnd}.split() }

// split returns an actor with the same client for another goroutine.
func (a actor) split() actor {
	a.rnd = rand.New(rand.NewPCG(a.rnd.Uint64(), 0))
	return a
}

func (a actor) oneIn(n int) bool { return a.rnd.IntN(n) == 0 }

func (a actor) upTo(d time.Duration) time.Duration { return time.Duration(a.rnd.Int64N(int64(d))) }

// rest waits for a random time. It reports whether ctx still lasts.
func (a actor) rest(ctx context.Context, most time.Duration) bool {
	return sleep.For(ctx, a.upTo(most)) == nil
}

// recentRun returns one of the runs that were created last.
func (a actor) recentRun() (run client.NewRun, ok bool) {
	a.p.note(func() {
		if n := len(a.p.acked); n > 0 {
			run, ok = a.p.plans[a.p.acked[n-1-a.rnd.IntN(min(n, 8))]], true
		}
	})
	return run, ok
}
