package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file tells metrics and autoscaling how many runs wait for a host, and whether more hosts are needed. A run is ready if a
// claim could get it. An [offer] stands for one run. A slot is a unit of concurrency: an agent can have a maximum number of
// slots, and so can a limit, which is a key that several runs share.
//
// The data on live hosts is in Claims.windowPauses, because a live host also pauses the takeover windows of the runs that it
// claims.

// Backlog describes the runs of one agent that a claim could get now, and its hosts.
type Backlog struct {
	Runs int
	// Since is the time of the last change of the run that has waited longest.
	Since event.Time
	// Unserved is the number of these runs for which no live host sends claims.
	Unserved int
	// Hosts is the number of holders that have a claim open, or had one within their lease time.
	Hosts int
}

// With returns the sum of two backlogs.
func (b Backlog) With(other Backlog) Backlog {
	if b.Runs == 0 || other.Runs > 0 && other.Since < b.Since {
		b.Since = other.Since
	}
	b.Runs, b.Unserved, b.Hosts = b.Runs+other.Runs, b.Unserved+other.Unserved, b.Hosts+other.Hosts
	return b
}

// AgeMs returns how long the oldest run has waited at that log time, or 0.
func (b Backlog) AgeMs(now event.Time) int64 {
	if b.Runs == 0 {
		return 0
	}
	return int64(max(0, now-b.Since))
}

// atMost returns the backlog if only that many of its runs have a slot.
func (b Backlog) atMost(slots int) Backlog {
	b.Runs, b.Unserved = min(b.Runs, slots), min(b.Unserved, slots)
	return b
}

// Backlogs returns the backlog of each agent that has ready runs or a live host.
func (cs *Claims) Backlogs() map[event.AgentName]Backlog {
	all := make(map[event.AgentName]Backlog)
	for h, alive := range cs.windowPauses.holders {
		if alive.until > cs.windowPauses.now() {
			all[h.agent] = all[h.agent].With(Backlog{Hosts: 1})
		}
	}
	for agent := range cs.readyRuns.byAgent {
		// If the agent has no live host at all, every run is unserved, and no run needs a check.
		unserved := anyRun
		if all[agent].Hosts > 0 {
			unserved = cs.windowPauses.unserved()
		}
		all[agent] = all[agent].With(cs.readyRuns.backlog(agent, unserved))
	}
	return all
}

// backlog sums the ready runs of an agent, as far as its concurrency and their limits have slots for them.
func (rr *readyRuns) backlog(agent event.AgentName, unserved func(*offer) bool) Backlog {
	if rr.settings.Of(agent).Paused {
		return Backlog{}
	}
	ofRun := func(o *offer) Backlog {
		if unserved(o) {
			return Backlog{Runs: 1, Since: o.since, Unserved: 1}
		}
		return Backlog{Runs: 1, Since: o.since}
	}
	// The agent's tree has tenants. A tenant's tree has single runs and cohorts. A cohort has the runs that need a slot in the
	// same limit, so only as many of them count as that limit has free slots.
	var ofTree func(*node) Backlog
	ofTree = func(tree *node) (sum Backlog) {
		tree.each(func(n *node) {
			switch of := n.of.(type) {
			case *tenant:
				sum = sum.With(ofTree(of.runs))
			case *cohort:
				sum = sum.With(ofTree(of.runs).atMost(of.max - of.limit.usedSlots))
			case *offer:
				sum = sum.With(ofRun(of))
			}
		})
		return sum
	}
	// Some runs need no free slot of the agent. For example, a child may borrow the slot of the run that waits for it.
	var borrowed Backlog
	if rr.settings.Of(agent).Concurrency > 0 {
		for _, o := range rr.search(agent, everything, anyRun).findBorrowers() {
			borrowed = borrowed.With(ofRun(o))
		}
	}
	free := rr.gate().Free(agent)
	if free <= 0 {
		return borrowed
	}
	// The tree has the borrowers, too. They can get a host in addition to the runs that take the free slots.
	return ofTree(rr.byAgent[agent].tree).atMost(free + borrowed.Runs)
}

// Unserved reports whether one of the selected runs is ready, while every host that claims it is dead or has said that it takes
// no more runs. The check is fast if one live host claims all selected runs. If the hosts claim only parts of them (longer
// prefixes than runs.Prefix), it may have to check each ready run.
func (cs *Claims) Unserved(runs command.ReadyRuns) bool {
	if cs.windowPauses.coverAll(runs, cs.windowPauses.now()) {
		return false
	}
	return cs.readyRuns.search(runs.Agent, []event.Reach{{Threads: runs.Prefix}}, cs.windowPauses.unserved()).first() != nil
}

// Unclaimed reports in ok whether one of the selected runs is ready. A waiting claim would have got such a run at once, so its
// hosts have no room for it, and a further host would help. A run does not count if a host has given it back because its code
// cannot continue it: a further host would have the same code.
//
// Hosts are numbered in the order in which they get their first run. newestHost is the highest number among the hosts that claim
// the ready run. So a caller that has started a further host sees newestHost grow when that host has begun to work.
func (cs *Claims) Unclaimed(runs command.ReadyRuns) (newestHost uint64, ok bool) {
	o := cs.readyRuns.search(runs.Agent, []event.Reach{{Threads: runs.Prefix}}, func(o *offer) bool { return len(o.givenBackBy()) == 0 }).first()
	if o == nil {
		return 0, false
	}
	for p := range cs.windowPauses.covering(o) {
		for _, instance := range p.instances {
			newestHost = max(newestHost, instance.number)
		}
	}
	return newestHost, true
}

// everything is the reach of a claim that accepts all threads.
var everything = []event.Reach{{}}

func anyRun(*offer) bool { return true }
