package lease

import "github.com/runlog/runlog/event"

// holders has the offered runs of each host: those with a live lease, and those that a claim is about to get. It keeps
// suspects apart; see [event.Suspicion].
type holders map[event.HolderID]*holder

type holder struct {
	runs     map[*offer]event.Suspicion
	suspects int
	atOnce   map[int]int // how many of the suspects have each AtOnce
}

func (hs holders) add(id event.HolderID, o *offer, s event.Suspicion) {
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
func (hs holders) remove(id event.HolderID, o *offer) (suspect bool) {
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
func (hs holders) admits(id event.HolderID, s event.Suspicion) bool {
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

// died notes the company of all runs of a host. It is called when the first lease expires, because the others follow one by
// one.
func (hs holders) died(id event.HolderID) {
	h := hs[id]
	for o, s := range h.runs {
		switch {
		case o.company > 0 || o.promised != nil:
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
		return s.AfterDeath(int(o.company))
	}
	return s
}
