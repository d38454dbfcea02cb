package lease

import "github.com/runlog/runlog/event"

// hostID tells hosts apart. Tenants name their own hosts, so two of them can choose the same holder. A host that serves several
// tenants is still one host, because a run of one tenant can crash it for all.
type hostID struct {
	holder event.HolderID
	tenant string // empty: its claims are not limited to one tenant
}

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
	if o.item.ownHost {
		return hostID{o.lease.holder, event.Tenant(o.name)}
	}
	return hostID{holder: o.lease.holder}
}

// noteHost is called with the first view of each epoch, before the run returns to the board. picked is the claim to which the run
// was promised, or nil.
func (cs *Claims) noteHost(it *item, v *event.LeaseView, picked *Waiter) {
	if v.Offer.Order == 0 || v.State != event.LeaseStateHeld {
		return
	}
	agent, own := v.Offer.Dispatch.OrZero().Agent, hostID{v.Holder, event.Tenant(v.Offer.Thread)}
	if picked != nil && picked.host.holder == v.Holder {
		it.ownHost = picked.host == own
		return
	}
	p := cs.excuses.holders[host{agent, own}]
	it.ownHost = p != nil && p.until > cs.excuses.now()
	cs.board.turns.of(agent).serve(own.tenant)
}

// recognize is called at the first claim of a host. If the host belongs to a tenant, it takes along the runs that it already has.
// The log has only their holder, so a new leader cannot know this earlier.
func (b *board) recognize(w *Waiter) {
	unknown := hostID{holder: w.host.holder}
	if w.host == unknown || b.holders[unknown] == nil {
		return
	}
	for o, s := range b.holders[unknown].runs {
		if o.promised == nil && o.agent() == w.claim.Agent && event.Tenant(o.name) == w.host.tenant {
			b.leaveHolder(unknown, o)
			o.item.ownHost = true
			b.holders.add(w.host, o, s)
		}
	}
}
