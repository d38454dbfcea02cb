package lease

import (
	"time"

	"github.com/runlog/runlog/event"
)

// This file finds the runs that crash their hosts. When a host dies, each of its runs becomes a suspect; see
// [event.Suspicion]. The leader then gives a host only few suspects at once, so that the next death shows the cause.
//
// A run's "company" is the number of runs that could have caused the death of its host, including the run itself. If a host dies
// with three suspects, each has the company 3. offer.company is 0 until a death is recorded.
//
// A suspect can wait for another one: for its child, for a slot in a limit, or in code that the cluster cannot see. So it
// keeps other suspects off its host only for a limited time, its probe. If the host is alive after the probe, the suspect has
// passed it, and counts like any other run. If the host dies later, the next probe is twice as long. So in the end, even a
// slow crash happens during a probe.
//
// An [offer] is a run that hosts can claim, with its lease (offer.item). A run is "promised" from the moment at which the leader
// picks it for a claim until that claim is applied. A run's suspicion has these counts:
//
//   - Deaths: the hosts that have died with the run. With one or more, it is a suspect.
//   - Strikes: the deaths that count against the run, because its company was 1.
//   - LateDeaths: the deaths with an unknown company, mostly because the host died after the probe. Each doubles the next probe.
//   - AtOnce: how many suspects its host may have, including itself. 0 means any number.

// holders has the runs of each host: those with a live lease, and those that are promised to its claims.
type holders map[hostID]*holder

// firstProbe is the length of a probe, as long as no host has died after the suspect had passed its probe.
const firstProbe = 3 * time.Second

// companyUnknown is the company of a suspect whose host has died after its probe.
const companyUnknown = -1

// holder has the runs of one host, each with the suspicion with which it counts there.
type holder struct {
	runs     map[*offer]event.Suspicion
	suspects int
	atOnce   map[int]int // how many of the suspects have each AtOnce
}

func (hs holders) add(id hostID, o *offer, s event.Suspicion) {
	h := hs[id]
	if h == nil {
		h = &holder{runs: make(map[*offer]event.Suspicion), atOnce: make(map[int]int)}
		hs[id] = h
	}
	h.runs[o] = s
	if s.Deaths > 0 {
		h.suspects++
		h.atOnce[s.AtOnce]++
	}
}

// remove reports whether the run was a suspect.
func (hs holders) remove(id hostID, o *offer) (suspect bool) {
	h := hs[id]
	s := h.runs[o]
	delete(h.runs, o)
	if len(h.runs) == 0 {
		delete(hs, id)
	}
	if s.Deaths == 0 {
		return false
	}
	h.suspects--
	h.atOnce[s.AtOnce]--
	if h.atOnce[s.AtOnce] == 0 {
		delete(h.atOnce, s.AtOnce)
	}
	return true
}

// admits reports whether a host may get one more run with that suspicion.
func (hs holders) admits(id hostID, s event.Suspicion) bool {
	h := hs[id]
	if h == nil || s.Deaths == 0 {
		return true
	}
	// Each suspect limits the number of suspects on its host (0: no limit). The limits of those that are there, and that of
	// the new one, must all leave room.
	full := func(atOnce int) bool { return atOnce > 0 && h.suspects >= atOnce }
	for atOnce := range h.atOnce {
		if full(atOnce) {
			return false
		}
	}
	return !full(s.AtOnce)
}

// recordDeath records the company of each run of a host that has died. It is called when the host's first lease expires,
// because the other runs then leave the host one by one.
func (hs holders) recordDeath(id hostID) {
	h, takenOver := hs[id], 0
	for o := range h.runs {
		if o.dispatch.OrZero().TakenOver {
			takenOver++
		}
	}
	for o, s := range h.runs {
		switch {
		case o.company != 0 || o.promised != nil: // it has its company already, or the host never got it
		// The host died after this suspect had passed its probe. If no other run there was taken over from a dead host, the
		// death counts against this one. Otherwise nobody can say how many suspects there were.
		case o.passedProbe() && takenOver == 1:
			o.company = 1
		case o.passedProbe():
			o.company = companyUnknown
		// A suspect shares the blame only with the other suspects. Any other run shares it with all runs of the host.
		case s.Deaths > 0:
			o.company = int32(h.suspects)
		default:
			o.company = int32(len(h.runs))
		}
	}
}

// suspicion returns what the run's suspicion will be when a claim has got it.
func (o *offer) suspicion() event.Suspicion {
	s := o.dispatch.OrZero().Suspicion
	// The lease has expired, so the next claim records one more death. AfterDeath takes 0, not companyUnknown, for an unknown
	// company.
	if o.item.state == event.LeaseStateLapsed {
		return s.AfterDeath(int(max(0, o.company)))
	}
	return s
}

// passedProbe reports whether the run is a suspect that has passed its probe on its present host.
func (o *offer) passedProbe() bool { return o.item.probed && o.dispatch.OrZero().Deaths > 0 }

// suspicionOnHost returns the suspicion with which a run counts on its present host.
func (o *offer) suspicionOnHost() event.Suspicion {
	if o.passedProbe() {
		return event.Suspicion{}
	}
	return o.dispatch.OrZero().Suspicion
}

// recordAlive is called when the host of a run has renewed its lease. A suspect can pass its probe by this.
func (rr *readyRuns) recordAlive(it *leaseItem, now time.Duration) {
	// The lease has a new end, so deferExpiry may extend it again.
	it.deferred = false
	o := it.offer
	if o == nil || it.probed || it.state != event.LeaseStateHeld {
		return
	}
	// No probe is shorter than firstProbe, so the comparison with it only saves the call of probeOf.
	if s := o.suspicionOnHost(); s.Deaths > 0 && now-it.since >= firstProbe && now-it.since >= rr.probeOf(o) {
		rr.leaveHolder(o.host(), o)
		it.probed = true
		rr.holders.add(o.host(), o, o.suspicionOnHost())
	}
}

// probeOf returns how long a suspect keeps other suspects off its host.
//
// Usually that is firstProbe, doubled for each late death. It differs for a caller, which is a run that has called a child, if
// that child is a suspect that waits for a host. A caller dies together with its child, so its probe would double with each death
// that the child causes. But the caller's probe must only be long enough to tell the two apart.
func (rr *readyRuns) probeOf(o *offer) time.Duration {
	lateDeaths := o.suspicionOnHost().LateDeaths
	child := rr.suspects.first(o.thread())
	if child == nil {
		return firstProbe << lateDeaths
	}
	switch s := child.suspicion(); s.Strikes {
	// No death has counted against the child yet. The caller's probe is at most as long as the child's.
	case 0:
		return firstProbe << min(lateDeaths, s.LateDeaths)
	// One death has counted against the child, so it came within the probes of both. A probe of twice the child's length shows
	// whether the caller crashes by itself.
	case 1:
		return 2 * firstProbe << s.LateDeaths
	}
	// Further deaths have counted against the child, so the caller is not the cause.
	return firstProbe
}

// suspectsBelow has the suspects that wait for a host, by the threads of their callers. A grandchild is listed under the thread
// of its caller, and under that of its caller's caller.
type suspectsBelow map[event.ThreadID]map[*offer]struct{}

func (below suspectsBelow) add(o *offer) {
	if o.suspicion().Deaths == 0 {
		return
	}
	for caller := range o.run().Callers() {
		if below[caller] == nil {
			below[caller] = make(map[*offer]struct{})
		}
		below[caller][o] = struct{}{}
	}
}

func (below suspectsBelow) remove(o *offer) {
	for caller := range o.run().Callers() {
		delete(below[caller], o)
		if len(below[caller]) == 0 {
			delete(below, caller)
		}
	}
}

// first returns the caller's suspect descendant that comes first in the order in which claims get runs, or nil.
func (below suspectsBelow) first(caller event.ThreadID) (first *offer) {
	for o := range below[caller] {
		if first == nil || o.rank.before(first.rank) {
			first = o
		}
	}
	return first
}

// deferExpiry extends the lease of a suspect that has passed its probe. The lease then expires after those of the suspects on
// the same host that have not. Otherwise this run would get the next host first, and again delay the more likely cause of the
// crash. It reports whether it has extended the lease.
func (hs holders) deferExpiry(it *leaseItem) bool {
	if it.offer == nil || !it.offer.passedProbe() || it.deferred {
		return false
	}
	it.deferred = true
	// Move the end to one nanosecond after the last lease of an unprobed suspect. A run that is only promised has no lease
	// there.
	end := it.leaseEnd
	for other, s := range hs[it.offer.host()].runs {
		if s.Deaths > 0 && other.promised == nil {
			it.leaseEnd = max(it.leaseEnd, other.item.leaseEnd+1)
		}
	}
	return it.leaseEnd > end
}
