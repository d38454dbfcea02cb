package lease

import (
	"maps"

	"github.com/runlog/runlog/event"
)

// The tenants of an agent get hosts in turn. Among tenants with equally many runs on hosts, the one that was served longest ago
// comes first. This file records when each tenant was last served. A ready run is one that waits only for a host, and a turn is
// one run that gets a host. Each agent numbers its turns from 1.

// recentTurns is for how many turns an agent remembers a tenant without ready runs. A tenant that is not remembered counts as
// served just before those turns. If it counted as never served, a steady flow of new tenants would starve the known ones.
const recentTurns = 64

// idleAgents is how many agents without ready runs are remembered at least.
const idleAgents = 1024

// turns knows when each agent has last served a tenant. It only keeps the numbers. After a change, the caller must move the
// tenant in the queue with [readyRuns.rerank].
type turns struct {
	agents  map[event.AgentName]*agentTurns
	sweepAt int // the number of agents at which those without ready runs are forgotten
}

// agentTurns has the turns of one agent.
type agentTurns struct {
	last    int64               // the number of the last turn
	recent  [recentTurns]string // the tenants of the last turns, as a ring
	waiting map[string]waitingTenant
}

// waitingTenant is a tenant with ready runs: how many it has, and the turn at which it was last served. That turn is kept however
// old it gets. So a tenant whose runs are held back by concurrency limits does not lose its position.
type waitingTenant struct {
	runs   int
	served int64
}

// of returns the turns of an agent. Before it adds an agent, it may forget the idle ones.
func (ts *turns) of(agent event.AgentName) *agentTurns {
	if ts.agents[agent] == nil {
		if len(ts.agents) >= ts.sweepAt {
			maps.DeleteFunc(ts.agents, func(_ event.AgentName, t *agentTurns) bool { return len(t.waiting) == 0 })
			// The map must more than double before the next sweep, so that sweeps stay cheap on average.
			ts.sweepAt = idleAgents + 2*len(ts.agents)
		}
		ts.agents[agent] = &agentTurns{waiting: make(map[string]waitingTenant)}
	}
	return ts.agents[agent]
}

// lastOf returns the turn at which a tenant counts as served. A tenant with a lower number comes first.
func (t *agentTurns) lastOf(tenant string) int64 {
	if w, waits := t.waiting[tenant]; waits {
		return w.served
	}
	for turn := t.last; turn > max(0, t.last-recentTurns); turn-- {
		if t.recent[turn%recentTurns] == tenant {
			return turn
		}
	}
	return t.last - recentTurns
}

// count changes the number of a tenant's ready runs.
func (t *agentTurns) count(tenant string, by int) {
	if runs := t.waiting[tenant].runs + by; runs > 0 {
		t.waiting[tenant] = waitingTenant{runs, t.lastOf(tenant)}
	} else {
		delete(t.waiting, tenant)
	}
}

// serve gives the next turn to a tenant.
func (t *agentTurns) serve(tenant string) {
	t.last++
	t.recent[t.last%recentTurns] = tenant
	if w, waits := t.waiting[tenant]; waits {
		t.waiting[tenant] = waitingTenant{w.runs, t.last}
	}
}
