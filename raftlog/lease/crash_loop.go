package lease

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file finds the runs that crash their hosts. Say a host has 16 runs, and one of them uses up its memory:
//
//  1. The host dies. All 16 become suspects: their [command.Suspicion] counts one of its Deaths.
//  2. The next host gets all 16, and dies, too. Each had a "company" of 16: so many runs could have been the cause.
//  3. So a host now gets only 4 of them at once (AtOnce). One of these hosts dies, with a company of 4.
//  4. These 4 get a host each. The next death has a company of 1, and counts against the guilty run (Strikes).
//
// The state machine stores the suspicion. The leader counts the company, and keeps the suspects apart. It does that only for a
// limited time, the suspect's probe (crash_probe.go). An [offer] is the leader's entry for one run that claims can get.

// Special values of a run's company.
const (
	noDeath        = 0  // its host is not known to have died
	companyUnknown = -1 // its host has died after the run's probe
)

// holders has the runs of each host: those with a live lease, and those that are promised to it, because the leader has just picked
// them for one of its claims.
type holders map[hostID]*holder

// holder has the runs of one host, each with the suspicion with which it counts there.
type holder struct {
	runs     map[*offer]command.Suspicion
	suspects int
	atOnce   map[int]int // how many of the suspects have each AtOnce
}

func (hs holders) add(id hostID, o *offer, s command.Suspicion) {
	h := hs[id]
	if h == nil {
		h = &holder{runs: make(map[*offer]command.Suspicion), atOnce: make(map[int]int)}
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
func (hs holders) admits(id hostID, s command.Suspicion) bool {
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
		case o.company != noDeath || o.promised != nil: // it has its company already, or the host never got it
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
func (o *offer) suspicion() command.Suspicion {
	s := o.dispatch.OrZero().Suspicion
	if o.item.state == event.LeaseStateLapsed { // its lease has expired, so the next claim records one more death
		return s.AfterDeath(int(max(0, o.company))) // AfterDeath takes 0 for an unknown company
	}
	return s
}
