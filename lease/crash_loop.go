package lease

import (
	"time"

	"github.com/runlog/runlog/event"
)

// holders has the offered runs of each host: those with a live lease, and those that a claim is about to get. It keeps
// suspects apart; see [event.Suspicion].
//
// A suspect can wait for another one: for its child, for a place in a limit, or in code that the cluster cannot see. So it keeps
// others from its host only for the time of its probe. If the host is alive after that, the suspect gives way, and counts like
// any other run. If the host then dies, the next probe is twice as long. So in the end, even a slow crash falls into a probe.
type holders map[hostID]*holder

// firstProbe is the length of a probe, until a death has come after one.
const firstProbe = 3 * time.Second

// companyUnknown is the company of a suspect whose host has died after its probe.
const companyUnknown = -1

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
	if h.runs[o] = s; s.Deaths > 0 {
		h.suspects++
		h.atOnce[s.AtOnce]++
	}
}

// remove reports whether the run was a suspect.
func (hs holders) remove(id hostID, o *offer) (suspect bool) {
	h := hs[id]
	s := h.runs[o]
	if delete(h.runs, o); len(h.runs) == 0 {
		delete(hs, id)
	}
	if s.Deaths == 0 {
		return false
	}
	h.suspects--
	if h.atOnce[s.AtOnce]--; h.atOnce[s.AtOnce] == 0 {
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
	full := func(atOnce int) bool { return atOnce > 0 && h.suspects >= atOnce }
	for atOnce := range h.atOnce {
		if full(atOnce) {
			return false
		}
	}
	return !full(s.AtOnce)
}

// recordDeath notes the company of all runs of a host. It is called when the first lease expires, because the others follow one by
// one.
func (hs holders) recordDeath(id hostID) {
	h, takenOver := hs[id], 0
	for o := range h.runs {
		if o.dispatch.OrZero().TakenOver {
			takenOver++
		}
	}
	for o, s := range h.runs {
		switch {
		case o.company != 0 || o.promised != nil:
		case o.passedProbe() && takenOver == 1:
			o.company = 1
		case o.passedProbe():
			o.company = companyUnknown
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

// recordAlive is called when the host of a run has shown that it lives. That can end the probe of a suspect.
func (rr *readyRuns) recordAlive(it *leaseItem, now time.Duration) {
	it.deferred = false
	o := it.offer
	if o == nil || it.probed || it.state != event.LeaseStateHeld {
		return
	}
	if s := o.suspicionOnHost(); s.Deaths > 0 && now-it.since >= firstProbe && now-it.since >= rr.probeOf(o) {
		rr.leaveHolder(o.host(), o)
		it.probed = true
		rr.holders.add(o.host(), o, o.suspicionOnHost())
	}
}

// probeOf returns how long a suspect keeps others from its host.
//
// A caller dies with its child, so its probe would double with each death that the child causes. But it needs only to be long
// enough to tell the two apart. If a death has counted against the child, it came within both probes. So one probe of twice the
// length shows whether the caller crashes by itself. If the next death counts against the child again, it does not.
func (rr *readyRuns) probeOf(o *offer) time.Duration {
	lateDeaths := o.suspicionOnHost().LateDeaths
	child := rr.suspects.first(o.thread())
	if child == nil {
		return firstProbe << lateDeaths
	}
	switch s := child.suspicion(); s.Strikes {
	case 0:
		return firstProbe << min(lateDeaths, s.LateDeaths)
	case 1:
		return 2 * firstProbe << s.LateDeaths
	}
	return firstProbe
}

// suspectsBelow has the suspects that are ready, by the threads from which they descend.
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
		if delete(below[caller], o); len(below[caller]) == 0 {
			delete(below, caller)
		}
	}
}

// first returns the one that a claim gets first, or nil.
func (below suspectsBelow) first(caller event.ThreadID) (first *offer) {
	for o := range below[caller] {
		if first == nil || o.rank.before(first.rank) {
			first = o
		}
	}
	return first
}

// deferExpiry lets the lease of a suspect that gave way expire after those that are still probed on its host. It reports whether
// it has extended the lease. Otherwise the suspect would get the next host first, and hold up the more likely cause again.
func (hs holders) deferExpiry(it *leaseItem) bool {
	if it.offer == nil || !it.offer.passedProbe() || it.deferred {
		return false
	}
	it.deferred = true
	end := it.leaseEnd
	for other, s := range hs[it.offer.host()].runs {
		if s.Deaths > 0 && other.promised == nil {
			it.leaseEnd = max(it.leaseEnd, other.item.leaseEnd+1)
		}
	}
	return it.leaseEnd > end
}
