package lease

import "github.com/runlog/runlog/event"

// hostID tells hosts apart. Tenants name their own hosts, so two of them can choose the same holder. A host that serves several
// tenants is still one host, because a run of one tenant can crash it for all.
type hostID struct {
	holder event.HolderID
	tenant string // empty: its claims are not limited to one tenant
}

// hostOf returns the host that has sent a claim. It has a tenant only if all threads of the claim belong to that tenant.
func hostOf(c *event.Claim) hostID {
	id := hostID{holder: c.Holder}
	for i, r := range c.Reach {
		if i > 0 && event.Tenant(r.Threads) != id.tenant {
			return hostID{holder: c.Holder}
		}
		id.tenant = event.Tenant(r.Threads)
	}
	return id
}

// host returns the host of a run whose lease is held or has expired.
func (o *offer) host() hostID {
	if o.item.tenantHost {
		return hostID{o.lease.holder, event.Tenant(o.name)}
	}
	return hostID{holder: o.lease.holder}
}

// recordHost records whether the run's new host serves only the run's tenant. It is called with the first view of each epoch,
// before the run returns to [readyRuns]. picked is the claim to which the run was promised, or nil. Without such a claim, the
// tenant's turn is counted here.
func (cs *Claims) recordHost(it *leaseItem, v *event.LeaseView, picked *Waiter) {
	if v.Offer.Order == 0 || v.State != event.LeaseStateHeld {
		return
	}
	agent, ofTenant := v.Offer.Dispatch.OrZero().Agent, hostID{v.Holder, event.Tenant(v.Offer.Thread)}
	if picked != nil && picked.host.holder == v.Holder {
		it.tenantHost = picked.host == ofTenant
		return
	}
	p := cs.windowPauses.holders[host{agent, ofTenant}]
	it.tenantHost = p != nil && p.until > cs.windowPauses.now()
	cs.readyRuns.turns.of(agent).serve(ofTenant.tenant)
}

// moveRunsToTenantHost is called at the first claim of a host. The log has only the holder of a run, so a new leader lists the
// run under a host without a tenant. If the claim shows that the host belongs to a tenant, its runs move to that [hostID].
func (rr *readyRuns) moveRunsToTenantHost(w *Waiter) {
	unknown := hostID{holder: w.host.holder}
	if w.host == unknown || rr.holders[unknown] == nil {
		return
	}
	for o, s := range rr.holders[unknown].runs {
		if o.promised == nil && o.agent() == w.claim.Agent && event.Tenant(o.name) == w.host.tenant {
			rr.leaveHolder(unknown, o)
			o.item.tenantHost = true
			rr.holders.add(w.host, o, s)
		}
	}
}
