package lease

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A suspect is a run that may have crashed a host, and suspects are kept apart (crash_loop.go). But one can wait for another: for
// its child, for a slot in a limit, or in code that the cluster cannot see. So a suspect keeps the others off its host only for a
// limited time, its probe.
//
// Say a run crashes each host after 5 s. Its first probe lasts 3 s. The host is still alive then, so the run has passed, and counts
// like any other. If the host then dies with several suspects, that is one of the run's LateDeaths, and its next probe lasts 6 s.
// So in the end, even a slow crash happens during a probe.
//
// A run's [command.Suspicion] has two more counts. Deaths is how many hosts have died with the run, and one makes it a suspect.
// Strikes is how many of these deaths count against it, because the host had no other equally likely cause.
//
// An [offer] is a run that claims can get, now or after its present host. Its item has the state of its lease.

// firstProbe is the length of a probe, as long as no host has died after the suspect had passed its probe.
const firstProbe = 3 * time.Second

// passedProbe reports whether the run is a suspect that has passed its probe on its present host.
func (o *offer) passedProbe() bool { return o.item.probed && o.dispatch.OrZero().Deaths > 0 }

// suspicionOnHost returns the suspicion with which a run counts on its present host.
func (o *offer) suspicionOnHost() command.Suspicion {
	if o.passedProbe() {
		return command.Suspicion{}
	}
	return o.dispatch.OrZero().Suspicion
}

// recordAlive is called when the host of a run has renewed its lease. A suspect can pass its probe by this.
func (rr *readyRuns) recordAlive(it *leaseItem, now time.Duration) {
	it.deferred = false // the lease has a new end, so deferExpiry may extend it again
	o := it.offer
	if o == nil || it.probed || it.state != event.LeaseStateHeld {
		return
	}
	// it.since is when the present host got the run.
	isSuspect, survived := o.suspicionOnHost().Deaths > 0, now-it.since
	if !isSuspect || survived < firstProbe { // no probe is shorter
		return
	}
	if survived >= rr.probeOf(o) {
		// The run stays on its host. It is only entered again, now without a suspicion, so that the host can get other suspects.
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

// deferExpiry extends the lease of a suspect that has passed its probe. The lease then expires after those of the suspects on
// the same host that have not. Otherwise this run would get the next host first, and again delay the more likely cause of the
// crash. It reports whether it has extended the lease.
func (hs holders) deferExpiry(it *leaseItem) bool {
	if it.offer == nil || !it.offer.passedProbe() || it.deferred {
		return false
	}
	it.deferred = true
	// Move the end to one nanosecond after the last lease of an unprobed suspect. A promised run was only picked for a claim
	// of this host, and has no lease there yet.
	end := it.leaseEnd
	for other, s := range hs[it.offer.host()].runs {
		if s.Deaths > 0 && other.promised == nil {
			it.leaseEnd = max(it.leaseEnd, other.item.leaseEnd+1)
		}
	}
	return it.leaseEnd > end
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
