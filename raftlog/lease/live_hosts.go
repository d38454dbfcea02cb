package lease

import (
	"maps"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file learns which hosts are alive from their claims, their requests for runs. A host is alive while it has an open claim, and
// for one lease time after that.
//
// A run fails if no host takes it within its "takeover window". But it must not fail while a live host could claim it. So the
// life of a host is a [windowPause], a time in which these windows do not count. A run that waits for the end of a pause is
// "parked" at it.
//
// Say the process i7 of the host "worker-1" claims the runs of the agent "mail" in the threads "acme:…". Those threads are the
// claim's reach. The claim keeps three presences alive:
//
//   - the holder "worker-1" of "mail",
//   - the group of all hosts of "mail" with this reach, which pauses the windows of these runs,
//   - the instance i7 in that group.

// liveHosts has the presences. It is a part of [windowPauses].
type liveHosts struct {
	groups  map[claimTarget][]*presence // those of one target differ in Reach.Runs, a prefix of the runs' ids
	holders map[host]*presence

	instances int // the number of instances in all groups
	sweepAt   int // the size at which dead hosts are forgotten

	lastNumber uint64 // the highest presence.number so far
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

// presence says until when a holder, a group or an instance is alive. That time is the field until of its pause.
// [windowPauses.begin] sets it to forever, and [windowPauses.endAfter] gives it an end.
type presence struct {
	windowPause
	claims   int           // how many of its claims are open. While there is one, until is forever
	minUntil time.Duration // the claims that have ended keep the host alive until then

	reach     event.Reach                    // of a group
	instances map[command.Instance]*presence // of a group: its single hosts
	left      bool                           // of an instance: it has said that it takes no more runs
	// number counts the presences in the order in which they have got their first run, from 1. 0: it has got no run. A caller of
	// [Claims.Unclaimed] sees by a higher number that a new host has begun to work.
	number uint64
}

// arrive records that a claim has begun, and returns what depart needs.
func (ps *windowPauses) arrive(c *command.Claim) []*presence {
	if ps.size() >= ps.sweepAt {
		ps.sweep()
	}
	h := host{c.Agent, hostOf(c)}
	if ps.holders[h] == nil {
		ps.holders[h] = new(presence)
	}
	present := append(make([]*presence, 0, 1+2*len(c.Reach)), ps.holders[h])
	for _, r := range c.Reach {
		group := ps.ensureGroup(c.Agent, r)
		if group.instances[c.Instance] == nil {
			group.instances[c.Instance] = new(presence)
			ps.instances++
		}
		present = append(present, group, group.instances[c.Instance])
		if c.Leaves {
			ps.leave(group, c.Instance)
		}
	}
	for _, p := range present {
		p.claims++
		ps.begin(&p.windowPause)
	}
	return present
}

// ensureGroup returns the group of an agent's hosts with the reach r, which it adds if it is new.
func (ps *windowPauses) ensureGroup(agent event.AgentName, r event.Reach) *presence {
	target := claimTarget{agent, r.Threads, r.OneThread}
	for _, p := range ps.groups[target] {
		if p.reach == r {
			return p
		}
	}
	p := &presence{reach: r, instances: make(map[command.Instance]*presence)}
	ps.groups[target] = append(ps.groups[target], p)
	return p
}

// leave records that an instance takes no more runs. It still pauses windows for its lease time, because the next host needs
// time to start. A serverless host is a new instance each time, so leave also forgets the dead instances.
func (ps *windowPauses) leave(group *presence, instance command.Instance) {
	before := len(group.instances)
	maps.DeleteFunc(group.instances, func(other command.Instance, p *presence) bool { return other != instance && p.until < ps.now() })
	ps.instances -= before - len(group.instances)
	group.instances[instance].left = true
}

// depart records that a claim has ended. Its host is alive for one more lease time.
func (ps *windowPauses) depart(present []*presence, lease time.Duration) {
	for _, p := range present {
		p.minUntil = max(p.minUntil, ps.now()+lease)
		p.claims--
		if p.claims > 0 {
			ps.begin(&p.windowPause)
		} else {
			ps.endAfter(&p.windowPause, p.minUntil-ps.now())
		}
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

// minSweep is how many claim targets are remembered at least. If a dead host is forgotten, windows count from the moment at
// which their runs became ready.
const minSweep = 10_000

// size returns the number of entries that sweepAt is compared with. Most claim targets have one instance, so it takes the
// larger of these two counts, not their sum.
func (ps *windowPauses) size() int { return max(len(ps.groups), ps.instances) + len(ps.holders) }

// sweep forgets the dead hosts, unless runs are parked at them.
func (ps *windowPauses) sweep() {
	ps.instances = 0
	for target, list := range ps.groups {
		dead := true
		for _, p := range list {
			dead = dead && p.until < ps.now() && len(p.parked) == 0
			maps.DeleteFunc(p.instances, func(_ command.Instance, p *presence) bool { return p.until < ps.now() })
			ps.instances += len(p.instances)
		}
		if dead {
			delete(ps.groups, target)
		}
	}
	maps.DeleteFunc(ps.holders, func(_ host, p *presence) bool { return p.until < ps.now() })
	ps.sweepAt = max(minSweep, 2*ps.size())
}
