package lease

import "github.com/runlog/runlog/event"

// Claims get ready runs in an order that is fair to tenants. This file keeps that order in two levels of trees (ready_run_tree.go).
// Each node has a [rank], and the lowest rank comes first. A run is an [offer]. Runs that need a slot in the same concurrency
// limit form a [cohort], which is a single node.

// tenantQueues has the ready runs of one agent. Each tenant has a tree of its runs, and is itself a node in the agent's
// tree. So a run that gets or loses a host moves only one node, however many runs of its tenant wait.
type tenantQueues struct {
	tree        *node
	tenants     map[string]*tenant
	slotHolders map[*offer]struct{} // the ready runs that already hold a slot in their concurrency limit
}

// tenant has the ready runs of one agent and one tenant. It exists only while it has some.
type tenant struct {
	node
	runs *node // of runs and cohorts
}

// tenantRank returns the rank of a tenant whose next run has the rank next. Usually the tenant with the fewest runs on hosts
// (weight) comes first, and among equals the one that got a run longest ago (served). But if the next run is of a special
// [class], because it is suspected of crashing its hosts, the tenant has the rank of that run.
func (rr *readyRuns) tenantRank(agent event.AgentName, name string, next rank) rank {
	if next.class == ordinary {
		next.weight, next.served = int32(rr.slots.Working(agent, name)), rr.turns.of(agent).lastOf(name)
	}
	return next
}

// addToTenant adds a run or a cohort to the tree of its tenant. n.name is the id of a thread, which begins with the tenant.
func (rr *readyRuns) addToTenant(agent event.AgentName, n *node) {
	all, name := rr.byAgent[agent], event.Tenant(n.name)
	if all == nil {
		all = &tenantQueues{tenants: make(map[string]*tenant), slotHolders: make(map[*offer]struct{})}
		rr.byAgent[agent] = all
	}
	rr.dirtyAgents[agent] = struct{}{}
	t := all.tenants[name]
	if t != nil {
		t.runs = t.runs.with(n)
		rr.rerank(agent, name)
		return
	}
	// The tenant is new. A node covers the names from name to last, which for a tenant is only its own.
	t = new(tenant)
	t.runs, t.node = t.runs.with(n), node{name: name, last: name, rank: rr.tenantRank(agent, name, n.rank), of: t}
	all.tenants[name], all.tree = t, all.tree.with(&t.node)
}

// removeFromTenant undoes addToTenant.
func (rr *readyRuns) removeFromTenant(agent event.AgentName, n *node) {
	all := rr.byAgent[agent]
	t := all.tenants[event.Tenant(n.name)]
	t.runs = t.runs.without(n)
	if t.runs != nil {
		rr.rerank(agent, t.name)
		return
	}
	delete(all.tenants, t.name)
	all.tree = all.tree.without(&t.node)
	if all.tree == nil {
		delete(rr.byAgent, agent)
	}
}

// rerank moves a tenant after its first run, its turn, or the number of its runs on hosts, may have changed.
func (rr *readyRuns) rerank(agent event.AgentName, name string) {
	all := rr.byAgent[agent]
	if all == nil || all.tenants[name] == nil {
		return
	}
	t := all.tenants[name]
	if now := rr.tenantRank(agent, name, t.runs.first); now != t.rank {
		all.tree = all.tree.without(&t.node)
		t.rank = now
		all.tree = all.tree.with(&t.node)
	}
}
