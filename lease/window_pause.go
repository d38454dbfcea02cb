package lease

import (
	"iter"
	"maps"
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

// excuse is a reason why takeover windows do not count: a host is alive, a limit is full, or an agent holds its runs back. A
// window begins again when the excuse ends.
//
// A run learns of an excuse only when its window seems over. It is then parked there, and costs nothing until the excuse
// has been over for the shortest window of the parked runs.
type excuse struct {
	until    time.Duration
	parked   map[*item]struct{}
	shortest time.Duration
}

// audience is the runs that a host claims.
type audience struct {
	agent     event.AgentName
	threads   string
	oneThread bool
}

// host is a holder that claims the runs of an agent.
type host struct {
	agent event.AgentName
	id    hostID
}

// presence says until when one host, or the hosts with the same claims, are alive.
type presence struct {
	excuse
	reach  event.Reach
	claims int           // that are open
	least  time.Duration // the end that earlier claims have promised

	instances map[event.Instance]*presence // the parts of the hosts with the same claims
	left      bool                         // of an instance: it has said that it takes no more runs
	number    uint64                       // grows in the order in which presences get their first run. 0: it has got none
}

// stays reports whether one of the hosts is alive, and has not left.
func (p *presence) stays(now time.Duration) bool {
	if p.until > now {
		for _, instance := range p.instances {
			if instance.until > now && !instance.left {
				return true
			}
		}
	}
	return false
}

// excuses has all excuses of hosts, and finds the end of every excuse.
type excuses struct {
	now     func() time.Duration
	hosts   map[audience][]*presence
	holders map[host]*presence   // only for counting
	fading  map[*excuse]struct{} // those that end, or have ended and still have runs

	instances int // the number of those in all hosts
	sweepAt   int // the size at which dead ones are forgotten

	lastNumber uint64 // of a presence
}

// minSweep is how many audiences are remembered at least. If a dead host is forgotten, windows count from the moment at
// which their runs became ready.
const minSweep = 10_000

func newExcuses(now func() time.Duration) *excuses {
	return &excuses{
		now: now, hosts: make(map[audience][]*presence), holders: make(map[host]*presence), fading: make(map[*excuse]struct{}), sweepAt: minSweep,
	}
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
	if es.size() >= es.sweepAt {
		es.sweep()
	}
	h := host{c.Agent, hostOf(c)}
	if es.holders[h] == nil {
		es.holders[h] = new(presence)
	}
	present := append(make([]*presence, 0, 1+2*len(c.Reach)), es.holders[h])
	for _, r := range c.Reach {
		p := es.presenceOf(c.Agent, r)
		if p.instances[c.Instance] == nil {
			p.instances[c.Instance] = new(presence)
			es.instances++
		}
		present = append(present, p, p.instances[c.Instance])
		if c.Leaves {
			es.leave(p, c.Instance)
		}
	}
	for _, p := range present {
		p.claims++
		es.set(&p.excuse, true, 0)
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

// noteWork notes that a claim has got runs.
func (es *excuses) noteWork(present []*presence) {
	for _, p := range present {
		if p.number == 0 {
			es.lastNumber++
			p.number = es.lastNumber
		}
	}
}

// leave notes that an instance takes no more runs. It still excuses windows for its lease time, because the next host needs time
// to start. Serverless hosts are a new instance each time, so this also forgets the dead ones.
func (es *excuses) leave(p *presence, instance event.Instance) {
	before := len(p.instances)
	maps.DeleteFunc(p.instances, func(other event.Instance, p *presence) bool { return other != instance && p.until < es.now() })
	es.instances -= before - len(p.instances)
	p.instances[instance].left = true
}

func (es *excuses) presenceOf(agent event.AgentName, r event.Reach) *presence {
	a := audience{agent, r.Threads, r.OneThread}
	for _, p := range es.hosts[a] {
		if p.reach == r {
			return p
		}
	}
	p := &presence{reach: r, instances: make(map[event.Instance]*presence)}
	es.hosts[a] = append(es.hosts[a], p)
	return p
}

// size counts an audience with its first instance as one.
func (es *excuses) size() int { return max(len(es.hosts), es.instances) + len(es.holders) }

func (es *excuses) sweep() {
	es.instances = 0
	for a, list := range es.hosts {
		dead := true
		for _, p := range list {
			dead = dead && p.until < es.now() && len(p.parked) == 0
			maps.DeleteFunc(p.instances, func(_ event.Instance, p *presence) bool { return p.until < es.now() })
			es.instances += len(p.instances)
		}
		if dead {
			delete(es.hosts, a)
		}
	}
	maps.DeleteFunc(es.holders, func(_ host, p *presence) bool { return p.until < es.now() })
	es.sweepAt = max(minSweep, 2*es.size())
}

// ofHosts returns the presence of the host that is alive longest among those that claim the run, or nil.
func (es *excuses) ofHosts(o *offer) (latest *presence) {
	for p := range es.covering(o) {
		if latest == nil || p.until > latest.until {
			latest = p
		}
	}
	return latest
}

// covering returns the presences of the hosts that claim the run, also if they are dead.
func (es *excuses) covering(o *offer) iter.Seq[*presence] {
	return func(yield func(*presence) bool) {
		of := func(a audience) bool {
			for _, p := range es.hosts[a] {
				if p.reach.Covers(o.thread(), o.item.id) && !yield(p) {
					return false
				}
			}
			return true
		}
		agent := o.agent()
		for n, more := 0, of(audience{agent, o.name, true}); more && n <= len(o.name); n++ {
			more = of(audience{agent, o.name[:n], false})
		}
	}
}

// unserved returns a function that reports whether no live host claims a run. Use it for the runs of one agent, at one moment. It
// is quick for a run that the host of the last one claims, too.
//
// A host that has left counts only for a run that was just given back. That run fails in a moment, and each new host would give
// it back again before that.
func (es *excuses) unserved() func(*offer) bool {
	var last *presence
	return func(o *offer) bool {
		if last != nil && last.reach.Covers(o.thread(), o.item.id) {
			return false
		}
		for p := range es.covering(o) {
			if p.stays(es.now()) {
				last = p
				return false
			}
			if p.until > es.now() && o.justGivenBack() {
				return false
			}
		}
		return true
	}
}

// coverAll reports whether one host that stays claims all of these runs.
func (es *excuses) coverAll(runs event.ReadyRuns, now time.Duration) bool {
	for n := range len(runs.Prefix) + 1 {
		for _, p := range es.hosts[audience{runs.Agent, runs.Prefix[:n], false}] {
			if p.stays(now) && strings.HasPrefix(event.Tenant(runs.Prefix), p.reach.Runs) {
				return true
			}
		}
	}
	return false
}

func (es *excuses) park(it *item, e *excuse, window time.Duration) {
	if len(e.parked) == 0 {
		e.parked, e.shortest = make(map[*item]struct{}), window
	}
	e.parked[it], e.shortest, it.parked = struct{}{}, min(e.shortest, window), e
}

func (es *excuses) unpark(it *item) {
	if it.parked != nil {
		delete(it.parked.parked, it)
		it.parked = nil
	}
}

// expire calls resume with the parked runs whose windows can be over at that time.
func (es *excuses) expire(now time.Duration, resume func(*item)) {
	for e := range es.fading {
		if now < e.until || len(e.parked) > 0 && now < e.until+e.shortest {
			continue
		}
		delete(es.fading, e)
		for it := range e.parked {
			it.parked = nil
			resume(it)
		}
		e.parked = nil
	}
}
