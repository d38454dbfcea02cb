package lease

import (
	"math"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// The ends of excuses that have not begun, and that still last.
const (
	never   = time.Duration(math.MinInt64 / 2)
	forever = time.Duration(math.MaxInt64 / 2)
)

// excuse is a reason why takeover windows do not count: a host is alive, or a limit is full. A window begins again when
// the excuse ends.
//
// A run learns of an excuse only when its window seems over. It is then parked there, and costs nothing until the excuse
// has been over for the shortest window of the parked runs.
type excuse struct {
	until    time.Duration
	parked   map[*offer]struct{}
	shortest time.Duration
}

// audience is the runs that a host claims.
type audience struct {
	agent     event.AgentName
	threads   string
	oneThread bool
}

// presence says until when the hosts with the same claims are alive.
type presence struct {
	excuse
	runs   string        // see [event.Reach]
	claims int           // that are open
	least  time.Duration // the end that earlier claims have promised
}

// excuses has all excuses of hosts, and finds the end of every excuse.
type excuses struct {
	now     func() time.Duration
	hosts   map[audience][]*presence
	fading  map[*excuse]struct{} // those that end, or have ended and still have runs
	sweepAt int                  // the size of hosts at which dead ones are forgotten
}

// minSweep is how many audiences are remembered at least. If a dead host is forgotten, windows count from the moment at
// which their runs became ready.
const minSweep = 10_000

func newExcuses(now func() time.Duration) *excuses {
	return &excuses{now: now, hosts: make(map[audience][]*presence), fading: make(map[*excuse]struct{}), sweepAt: minSweep}
}

// set lets an excuse last, or lets it end after some more time if it has lasted until now.
func (es *excuses) set(e *excuse, lasts bool, more time.Duration) {
	switch {
	case lasts:
		e.until = forever
		delete(es.fading, e)
	case e.until == forever:
		if e.until = es.now() + more; more > 0 || len(e.parked) > 0 {
			es.fading[e] = struct{}{}
		}
	}
}

// arrive notes that a claim has begun, and returns what depart needs.
func (es *excuses) arrive(c *event.Claim) []*presence {
	if len(es.hosts) >= es.sweepAt {
		es.sweep()
	}
	present := make([]*presence, len(c.Reach))
	for i, r := range c.Reach {
		present[i] = es.presenceOf(audience{c.Agent, r.Threads, r.OneThread}, r.Runs)
		present[i].claims++
		es.set(&present[i].excuse, true, 0)
	}
	return present
}

// depart notes that a claim has ended. Its host is alive for one more lease time.
func (es *excuses) depart(present []*presence, lease time.Duration) {
	for _, p := range present {
		p.least = max(p.least, es.now()+lease)
		p.claims--
		es.set(&p.excuse, p.claims > 0, p.least-es.now())
	}
}

func (es *excuses) presenceOf(a audience, runs string) *presence {
	for _, p := range es.hosts[a] {
		if p.runs == runs {
			return p
		}
	}
	p := &presence{runs: runs}
	es.hosts[a] = append(es.hosts[a], p)
	return p
}

func (es *excuses) sweep() {
	for a, list := range es.hosts {
		dead := true
		for _, p := range list {
			dead = dead && p.until < es.now() && len(p.parked) == 0
		}
		if dead {
			delete(es.hosts, a)
		}
	}
	es.sweepAt = max(minSweep, 2*len(es.hosts))
}

// ofHosts returns the excuse of the host that is alive longest among those that claim the run, or nil.
func (es *excuses) ofHosts(o *offer) (latest *excuse) {
	look := func(a audience) {
		for _, p := range es.hosts[a] {
			if (event.Reach{Runs: p.runs}).Covers("", o.item.id) && (latest == nil || p.until > latest.until) {
				latest = &p.excuse
			}
		}
	}
	agent := o.agent()
	look(audience{agent, o.name, true})
	for n := range len(o.name) + 1 {
		look(audience{agent, o.name[:n], false})
	}
	return latest
}

// coverAll reports whether one host that is alive claims all of these runs.
func (es *excuses) coverAll(runs event.ReadyRuns, now time.Duration) bool {
	for n := range len(runs.Prefix) + 1 {
		for _, p := range es.hosts[audience{runs.Agent, runs.Prefix[:n], false}] {
			if p.until > now && strings.HasPrefix(event.Tenant(runs.Prefix), p.runs) {
				return true
			}
		}
	}
	return false
}

func (es *excuses) park(o *offer, e *excuse, window time.Duration) {
	if len(e.parked) == 0 {
		e.parked, e.shortest = make(map[*offer]struct{}), window
	}
	e.parked[o], e.shortest, o.parked = struct{}{}, min(e.shortest, window), e
}

func (es *excuses) unpark(o *offer) {
	if o.parked != nil {
		delete(o.parked.parked, o)
		o.parked = nil
	}
}

// expire calls resume with the parked runs whose windows can be over at that time.
func (es *excuses) expire(now time.Duration, resume func(*offer)) {
	for e := range es.fading {
		if now < e.until || len(e.parked) > 0 && now < e.until+e.shortest {
			continue
		}
		delete(es.fading, e)
		for o := range e.parked {
			o.parked = nil
			resume(o)
		}
		e.parked = nil
	}
}
