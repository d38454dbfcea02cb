package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file decides which host has a run. The leader needs that to find the runs that crash their hosts (crash_loop.go).
// A host asks for runs with a claim, in which it gives itself a name: the holder. A tenant is the part of a thread's id up to
// and including its first ":", such as "acme:".

// hostID tells hosts apart. The holder alone is not enough: two tenants can both call their hosts "worker-1". But a host that
// serves several tenants is still one host, because a run of one tenant can crash it for all.
type hostID struct {
	holder event.HolderID
	tenant string // empty: its claims are not limited to one tenant
}

// hostOf returns the host that has sent a claim. c.Reach lists the threads that the claim asks for, by their ids or by prefixes.
// The host has a tenant only if all of these belong to that tenant.
func hostOf(c *command.Claim) hostID {
	id := hostID{holder: c.Holder}
	for i, r := range c.Reach {
		if i > 0 && event.Tenant(r.Threads) != id.tenant {
			return hostID{holder: c.Holder}
		}
		id.tenant = event.Tenant(r.Threads)
	}
	return id
}

// host returns the host of a run whose lease is held or has expired. An offer is the leader's entry for a run that claims can
// get, and its name is the run's thread.
func (o *offer) host() hostID {
	if o.item.tenantHost {
		return hostID{o.lease.holder, event.Tenant(o.name)}
	}
	return hostID{holder: o.lease.holder}
}

// recordHost records whether the run's new host serves only the run's tenant. It is called when the leader first sees an epoch
// of the run's lease, before the run returns to [readyRuns]. v describes the lease in that epoch. picked is the waiting claim
// for which this leader has chosen the run, or nil.
func (cs *Claims) recordHost(it *leaseItem, v *command.LeaseView, picked *Waiter) {
	// Order is 0 if no claim can get the run.
	if v.Offer.Order == 0 || v.State != event.LeaseStateHeld {
		return
	}
	agent, hostOfTenant := v.Offer.Dispatch.OrZero().Agent, hostID{v.Holder, event.Tenant(v.Offer.Thread)}
	if picked != nil && picked.host.holder == v.Holder {
		it.tenantHost = picked.host == hostOfTenant
		return
	}
	// No claim that is known here has got the run. So its host counts as the tenant's if the tenant has a live host with this
	// holder. windowPauses knows from earlier claims until when each host counts as alive.
	alive := cs.windowPauses.holders[host{agent, hostOfTenant}]
	it.tenantHost = alive != nil && alive.until > cs.windowPauses.now()
	// Tenants take turns in getting runs (tenant_fairness.go). This run counts as a turn of its tenant.
	cs.readyRuns.turns.of(agent).serve(hostOfTenant.tenant)
}

// moveRunsToTenantHost is called at the first claim of a host. The log has only the holder of a run, so a new leader lists the
// run under a host without a tenant. If the claim shows that the host belongs to a tenant, its runs move to that [hostID].
func (rr *readyRuns) moveRunsToTenantHost(w *Waiter) {
	unknown := hostID{holder: w.host.holder}
	if w.host == unknown || rr.holders[unknown] == nil {
		return
	}
	for o, suspicion := range rr.holders[unknown].runs {
		// Move the runs of the claim's agent and tenant, except those that are just being given to a claim (promised).
		if o.promised == nil && o.agent() == w.claim.Agent && event.Tenant(o.name) == w.host.tenant {
			rr.leaveHolder(unknown, o)
			o.item.tenantHost = true
			rr.holders.add(w.host, o, suspicion)
		}
	}
}
