package lease

import (
	"iter"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// A run's takeover window ("window") is how long it can be without a live lease. At the end of that time, the run fails.
// This file pauses the window while the run has a good reason to wait, for example because its host is alive but busy. For
// this, it also tracks which hosts are alive, from their claims.
//
// A claim is a host's request for runs. Its "holder" is the name that the host gives itself, its "reach" says from which threads
// it accepts runs, and its "instance" is the random id of the host's process. An "offer" is a run that claims can get.

// Special values of windowPause.until.
const (
	never   = time.Duration(math.MinInt64 / 2) // the pause has never begun
	forever = time.Duration(math.MaxInt64 / 2) // the pause still lasts
)

// windowPause is a time in which takeover windows do not count: a host is alive, a limit is full, or an agent's settings keep
// its runs waiting. A window begins again when the pause ends.
//
// The Lessor checks for a pause only when a run's window reaches its deadline. The run is then parked at the pause. It costs
// nothing until the pause has been over for the shortest window of the parked runs.
type windowPause struct {
	until    time.Duration           // the end of the pause
	parked   map[*leaseItem]struct{} // the Lessor's entries for the runs that wait for the end of the pause
	shortest time.Duration           // the shortest window of the parked runs
}

// claimTarget names the runs that a host claims: those of an agent in one thread, or in all threads with a prefix.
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

// presence says until when hosts are alive. That time is a window pause. There are three kinds: the presence of a holder, of a
// group (all hosts of an agent with the same reach), and of one instance in a group.
type presence struct {
	windowPause
	reach    event.Reach
	claims   int           // how many of its claims are open. While there is one, until is forever
	minUntil time.Duration // the claims that have ended keep the host alive until then

	instances map[event.Instance]*presence // of a group: its single hosts
	left      bool                         // of an instance: it has said that it takes no more runs
	// number counts the presences in the order in which they have got their first run, from 1. 0: it has got no run. A caller of
	// [Claims.Unclaimed] sees by a higher number that a new host has begun to work.
	number uint64
}

// stays reports whether the group p has an instance that is alive, and has not left.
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

// windowPauses has the pauses for live hosts. It also resumes the parked runs of every kind of pause, after its end.
type windowPauses struct {
	now     func() time.Duration
	hosts   map[claimTarget][]*presence // the groups. Those of one target differ in Reach.Runs
	holders map[host]*presence          // pauses no window: says which hosts are known and alive
	ending  map[*windowPause]struct{}   // what expire checks: pauses with a known end, or ended ones with parked runs

	instances int // the number of instances in all of hosts
	sweepAt   int // the size at which dead hosts are forgotten

	lastNumber uint64 // the highest presence.number so far
}

// minSweep is how many claim targets are remembered at least. If a dead host is forgotten, windows count from the moment at
// which their runs became ready.
const minSweep = 10_000

func newWindowPauses(now func() time.Duration) *windowPauses {
	return &windowPauses{
		now: now, hosts: make(map[claimTarget][]*presence), holders: make(map[host]*presence), ending: make(map[*windowPause]struct{}), sweepAt: minSweep,
	}
}

// set begins or ends a pause. If lasts is true, the pause is on, without a known end. Otherwise a pause that is on ends
// after the duration remaining, and any other pause stays as it is.
func (ps *windowPauses) set(pause *windowPause, lasts bool, remaining time.Duration) {
	switch {
	case lasts:
		pause.until = forever
		delete(ps.ending, pause)
	case pause.until == forever:
		pause.until = ps.now() + remaining
		if remaining > 0 || len(pause.parked) > 0 {
			ps.ending[pause] = struct{}{}
		}
	}
}

// arrive records that a claim has begun, and returns what depart needs.
func (ps *windowPauses) arrive(c *event.Claim) []*presence {
	if ps.size() >= ps.sweepAt {
		ps.sweep()
	}
	h := host{c.Agent, hostOf(c)}
	if ps.holders[h] == nil {
		ps.holders[h] = new(presence)
	}
	// The claim keeps several presences alive: its holder and, for each reach (a set of threads that it claims), the group
	// of hosts with that reach and its own instance (process) in that group.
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

// depart records that a claim has ended. Its host is alive for one more lease time.
func (ps *windowPauses) depart(present []*presence, lease time.Duration) {
	for _, p := range present {
		p.minUntil = max(p.minUntil, ps.now()+lease)
		p.claims--
		ps.set(&p.windowPause, p.claims > 0, p.minUntil-ps.now())
	}
}

// recordFirstRun is called when a claim has got runs. It numbers the presences that had none before.
func (ps *windowPauses) recordFirstRun(present []*presence) {
	for _, p := range present {
		if p.number == 0 {
			ps.lastNumber++
			p.number = ps.lastNumber
		}
	}
}

// leave records that an instance takes no more runs. It still pauses windows for its lease time, because the next host needs
// time to start. A serverless host is a new instance each time, so leave also forgets the dead instances.
func (ps *windowPauses) leave(p *presence, instance event.Instance) {
	before := len(p.instances)
	maps.DeleteFunc(p.instances, func(other event.Instance, p *presence) bool { return other != instance && p.until < ps.now() })
	ps.instances -= before - len(p.instances)
	p.instances[instance].left = true
}

// presenceOf returns the group of an agent's hosts with the reach r. It adds that group if it is new.
func (ps *windowPauses) presenceOf(agent event.AgentName, r event.Reach) *presence {
	target := claimTarget{agent, r.Threads, r.OneThread}
	for _, p := range ps.hosts[target] {
		if p.reach == r {
			return p
		}
	}
	p := &presence{reach: r, instances: make(map[event.Instance]*presence)}
	ps.hosts[target] = append(ps.hosts[target], p)
	return p
}

// size returns the number of entries that sweepAt is compared with. Most claim targets have one instance, so it takes the
// larger of these two counts, not their sum.
func (ps *windowPauses) size() int { return max(len(ps.hosts), ps.instances) + len(ps.holders) }

// sweep forgets the dead hosts, unless runs are parked at them.
func (ps *windowPauses) sweep() {
	ps.instances = 0
	for target, list := range ps.hosts {
		dead := true
		for _, p := range list {
			dead = dead && p.until < ps.now() && len(p.parked) == 0
			maps.DeleteFunc(p.instances, func(_ event.Instance, p *presence) bool { return p.until < ps.now() })
			ps.instances += len(p.instances)
		}
		if dead {
			delete(ps.hosts, target)
		}
	}
	maps.DeleteFunc(ps.holders, func(_ host, p *presence) bool { return p.until < ps.now() })
	ps.sweepAt = max(minSweep, 2*ps.size())
}

// ofHosts returns the group that is alive longest among those that claim the run, or nil.
func (ps *windowPauses) ofHosts(o *offer) (latest *presence) {
	for p := range ps.covering(o) {
		if latest == nil || p.until > latest.until {
			latest = p
		}
	}
	return latest
}

// covering returns the groups that claim the run, also if they are dead.
func (ps *windowPauses) covering(o *offer) iter.Seq[*presence] {
	return func(yield func(*presence) bool) {
		yieldHosts := func(target claimTarget) bool {
			for _, p := range ps.hosts[target] {
				if p.reach.Covers(o.thread(), o.item.id) && !yield(p) {
					return false
				}
			}
			return true
		}
		agent := o.agent()
		// o.name is the id of the run's thread. First come the hosts that claim exactly this thread, then those that claim one of
		// its prefixes.
		if !yieldHosts(claimTarget{agent: agent, threads: o.name, oneThread: true}) {
			return
		}
		for n := range len(o.name) + 1 {
			if !yieldHosts(claimTarget{agent: agent, threads: o.name[:n]}) {
				return
			}
		}
	}
}

// unserved returns a test of whether no live host claims a run. The test remembers the last live group that it has found, and
// tries that one first. So use it for only one search among the runs of one agent.
//
// A host that has left (it takes no more runs) normally does not count as live. The exception is a run that was just given
// back, because its host could not follow its step records. That run fails in a moment. If it were reported as unserved, new
// hosts would be started for it, and each would give it back again.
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

// coverAll reports whether a single group claims all of these runs, and has an instance that is alive and has not left.
func (ps *windowPauses) coverAll(runs event.ReadyRuns, now time.Duration) bool {
	for n := range len(runs.Prefix) + 1 {
		for _, p := range ps.hosts[claimTarget{runs.Agent, runs.Prefix[:n], false}] {
			// A reach can also demand a prefix of the runs' ids (Reach.Runs). That must be no narrower than the tenant of the
			// threads: for the prefix "acme:chat-", "" and "acme:" are enough, but "acme:r" is not.
			if p.stays(now) && strings.HasPrefix(event.Tenant(runs.Prefix), p.reach.Runs) {
				return true
			}
		}
	}
	return false
}

// park lets a run wait for the end of a pause. window is the length of its takeover window.
func (ps *windowPauses) park(it *leaseItem, pause *windowPause, window time.Duration) {
	if len(pause.parked) == 0 {
		pause.parked, pause.shortest = make(map[*leaseItem]struct{}), window
	}
	pause.parked[it], pause.shortest, it.parked = struct{}{}, min(pause.shortest, window), pause
}

func (ps *windowPauses) unpark(it *leaseItem) {
	if it.parked != nil {
		delete(it.parked.parked, it)
		it.parked = nil
	}
}

// expire calls resume with the parked runs whose windows can be over at that time.
func (ps *windowPauses) expire(now time.Duration, resume func(*leaseItem)) {
	for pause := range ps.ending {
		// Either the pause is not over, or even the shortest parked window, which began again at the pause's end, still
		// runs.
		if now < pause.until || len(pause.parked) > 0 && now < pause.until+pause.shortest {
			continue
		}
		delete(ps.ending, pause)
		for it := range pause.parked {
			it.parked = nil
			resume(it)
		}
		pause.parked = nil
	}
}
