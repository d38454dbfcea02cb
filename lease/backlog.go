package lease

import "github.com/runlog/runlog/event"

// Backlog describes the runs of one agent that a claim could get now, and its hosts.
type Backlog struct {
	Runs int
	// Since is the time of the last change of the run that has waited longest.
	Since event.Time
	// Unserved is how many of the runs no live host claims.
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
	for h, p := range cs.windowPauses.holders {
		if p.until > cs.windowPauses.now() {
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
	// Some runs need no free slot of the agent, because they may use that of a run that waits for them.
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
	return ofTree(rr.byAgent[agent].tree).atMost(free + borrowed.Runs)
}

// Unserved reports whether one of the runs is ready, and all hosts that claim it are dead or have left. It is slow if many
// runs are ready, and their hosts claim longer prefixes than runs.Prefix.
func (cs *Claims) Unserved(runs event.ReadyRuns) bool {
	if cs.windowPauses.coverAll(runs, cs.windowPauses.now()) {
		return false
	}
	return cs.readyRuns.search(runs.Agent, []event.Reach{{Threads: runs.Prefix}}, cs.windowPauses.unserved()).first() != nil
}

// Unclaimed reports whether one of the runs is ready. A waiting claim would have got such a run at once, so its hosts have no
// room for it. A run that was given back does not count, because a further host would have the same code.
//
// newestHost grows when a further host that claims this run gets its first run.
func (cs *Claims) Unclaimed(runs event.ReadyRuns) (newestHost uint64, ok bool) {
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
