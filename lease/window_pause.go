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

// windowPause is a reason why takeover windows do not count: a host is alive, a limit is full, or an agent holds its runs back. A
// window begins again when the excuse ends.
//
// A run learns of an excuse only when its window seems over. It is then parked there, and costs nothing until the excuse
// has been over for the shortest window of the parked runs.
type windowPause struct {
	until    time.Duration
	parked   map[*leaseItem]struct{}
	shortest time.Duration
}

// claimTarget is the runs that a host claims.
type claimTarget struct {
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
	windowPause
	reach    event.Reach
	claims   int           // that are open
	minUntil time.Duration // the end that earlier claims have promised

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

// windowPauses has all excuses of hosts, and finds the end of every excuse.
type windowPauses struct {
	now     func() time.Duration
	hosts   map[claimTarget][]*presence
	holders map[host]*presence        // only for counting
	ending  map[*windowPause]struct{} // those that end, or have ended and still have runs

	instances int // the number of those in all hosts
	sweepAt   int // the size at which dead ones are forgotten

	lastNumber uint64 // of a presence
}

// minSweep is how many audiences are remembered at least. If a dead host is forgotten, windows count from the moment at
// which their runs became ready.
const minSweep = 10_000

func newWindowPauses(now func() time.Duration) *windowPauses {
	return &windowPauses{
		now: now, hosts: make(map[claimTarget][]*presence), holders: make(map[host]*presence), ending: make(map[*windowPause]struct{}), sweepAt: minSweep,
	}
}

// set lets an excuse last, or lets it end after some more time if it has lasted until now.
func (ps *windowPauses) set(e *windowPause, lasts bool, more time.Duration) {
	switch {
	case lasts:
		e.until = forever
		delete(ps.ending, e)
	case e.until == forever:
		if e.until = ps.now() + more; more > 0 || len(e.parked) > 0 {
			ps.ending[e] = struct{}{}
		}
	}
}

// arrive notes that a claim has begun, and returns what depart needs.
func (ps *windowPauses) arrive(c *event.Claim) []*presence {
	if ps.size() >= ps.sweepAt {
		ps.sweep()
	}
	h := host{c.Agent, hostOf(c)}
	if ps.holders[h] == nil {
		ps.holders[h] = new(presence)
	}
	present := append(make([]*presence, 0, 1+2*len(c.Reach)), ps.holders[h])
	for _, r := range c.Reach {
		p := ps.presenceOf(c.Agent, r)
		if p.instances[c.Instance] == nil {
			p.instances[c.Instance] = new(presence)
			ps.instances++
		}
		present = append(present, p, p.instances[c.Instance])
		if c.Leaves {
			ps.leave(p, c.Instance)
		}
	}
	for _, p := range present {
		p.claims++
		ps.set(&p.windowPause, true, 0)
	}
	return present
}

// depart notes that a claim has ended. Its host is alive for one more lease time.
func (ps *windowPauses) depart(present []*presence, lease time.Duration) {
	for _, p := range present {
		p.minUntil = max(p.minUntil, ps.now()+lease)
		p.claims--
		ps.set(&p.windowPause, p.claims > 0, p.minUntil-ps.now())
	}
}

// recordFirstRun notes that a claim has got runs.
func (ps *windowPauses) recordFirstRun(present []*presence) {
	for _, p := range present {
		if p.number == 0 {
			ps.lastNumber++
			p.number = ps.lastNumber
		}
	}
}

// leave notes that an instance takes no more runs. It still excuses windows for its lease time, because the next host needs time
// to start. Serverless hosts are a new instance each time, so this also forgets the dead ones.
func (ps *windowPauses) leave(p *presence, instance event.Instance) {
	before := len(p.instances)
	maps.DeleteFunc(p.instances, func(other event.Instance, p *presence) bool { return other != instance && p.until < ps.now() })
	ps.instances -= before - len(p.instances)
	p.instances[instance].left = true
}

func (ps *windowPauses) presenceOf(agent event.AgentName, r event.Reach) *presence {
	a := claimTarget{agent, r.Threads, r.OneThread}
	for _, p := range ps.hosts[a] {
		if p.reach == r {
			return p
		}
	}
	p := &presence{reach: r, instances: make(map[event.Instance]*presence)}
	ps.hosts[a] = append(ps.hosts[a], p)
	return p
}

// size counts an audience with its first instance as one.
func (ps *windowPauses) size() int { return max(len(ps.hosts), ps.instances) + len(ps.holders) }

func (ps *windowPauses) sweep() {
	ps.instances = 0
	for a, list := range ps.hosts {
		dead := true
		for _, p := range list {
			dead = dead && p.until < ps.now() && len(p.parked) == 0
			maps.DeleteFunc(p.instances, func(_ event.Instance, p *presence) bool { return p.until < ps.now() })
			ps.instances += len(p.instances)
		}
		if dead {
			delete(ps.hosts, a)
		}
	}
	maps.DeleteFunc(ps.holders, func(_ host, p *presence) bool { return p.until < ps.now() })
	ps.sweepAt = max(minSweep, 2*ps.size())
}

// ofHosts returns the presence of the host that is alive longest among those that claim the run, or nil.
func (ps *windowPauses) ofHosts(o *offer) (latest *presence) {
	for p := range ps.covering(o) {
		if latest == nil || p.until > latest.until {
			latest = p
		}
	}
	return latest
}

// covering returns the presences of the hosts that claim the run, also if they are dead.
func (ps *windowPauses) covering(o *offer) iter.Seq[*presence] {
	return func(yield func(*presence) bool) {
		of := func(a claimTarget) bool {
			for _, p := range ps.hosts[a] {
				if p.reach.Covers(o.thread(), o.item.id) && !yield(p) {
					return false
				}
			}
			return true
		}
		agent := o.agent()
		for n, more := 0, of(claimTarget{agent, o.name, true}); more && n <= len(o.name); n++ {
			more = of(claimTarget{agent, o.name[:n], false})
		}
	}
}

// unserved returns a function that reports whether no live host claims a run. Use it for the runs of one agent, at one moment. It
// is quick for a run that the host of the last one claims, too.
//
// A host that has left counts only for a run that was just given back. That run fails in a moment, and each new host would give
// it back again before that.
func (ps *windowPauses) unserved() func(*offer) bool {
	var last *presence
	return func(o *offer) bool {
		if last != nil && last.reach.Covers(o.thread(), o.item.id) {
			return false
		}
		for p := range ps.covering(o) {
			if p.stays(ps.now()) {
				last = p
				return false
			}
			if p.until > ps.now() && o.justGivenBack() {
				return false
			}
		}
		return true
	}
}

// coverAll reports whether one host that stays claims all of these runs.
func (ps *windowPauses) coverAll(runs event.ReadyRuns, now time.Duration) bool {
	for n := range len(runs.Prefix) + 1 {
		for _, p := range ps.hosts[claimTarget{runs.Agent, runs.Prefix[:n], false}] {
			if p.stays(now) && strings.HasPrefix(event.Tenant(runs.Prefix), p.reach.Runs) {
				return true
			}
		}
	}
	return false
}

func (ps *windowPauses) park(it *leaseItem, e *windowPause, window time.Duration) {
	if len(e.parked) == 0 {
		e.parked, e.shortest = make(map[*leaseItem]struct{}), window
	}
	e.parked[it], e.shortest, it.parked = struct{}{}, min(e.shortest, window), e
}

func (ps *windowPauses) unpark(it *leaseItem) {
	if it.parked != nil {
		delete(it.parked.parked, it)
		it.parked = nil
	}
}

// expire calls resume with the parked runs whose windows can be over at that time.
func (ps *windowPauses) expire(now time.Duration, resume func(*leaseItem)) {
	for e := range ps.ending {
		if now < e.until || len(e.parked) > 0 && now < e.until+e.shortest {
			continue
		}
		delete(ps.ending, e)
		for it := range e.parked {
			it.parked = nil
			resume(it)
		}
		e.parked = nil
	}
}
