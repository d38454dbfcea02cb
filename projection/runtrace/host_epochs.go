package runtrace

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
)

// hosts has the epochs in which a run got events.
type hosts struct {
	queued   bool // the run began without a host
	terms    []term
	unleased term // stands for the time before the first of them
}

// term is the work of one host.
type term struct {
	epoch    event.Epoch
	holder   event.HolderID // if a step record names it
	began    event.Time
	released event.Time // 0: the host has not said that it leaves
}

func (h *hosts) note(r event.Record) {
	if r.Epoch > h.current().epoch {
		h.terms = append(h.terms, term{epoch: r.Epoch, began: r.Time})
	}
}

// current returns the newest term.
func (h *hosts) current() *term {
	if len(h.terms) == 0 {
		return &h.unleased
	}
	return &h.terms[len(h.terms)-1]
}

// endOf returns when the work of an epoch was over at the latest, and whether its host has left on purpose.
func (h *hosts) endOf(epoch event.Epoch, runEnd event.Time) (end event.Time, released bool) {
	switch at, found := slices.BinarySearchFunc(h.terms, epoch, func(t term, e event.Epoch) int { return cmp.Compare(t.epoch, e) }); {
	case found && h.terms[at].released != 0:
		return h.terms[at].released, true
	case found && at+1 < len(h.terms):
		return h.terms[at+1].began, false
	}
	return runEnd, false
}

// holderOf returns the host of an epoch, or "" if that is no longer known.
func (b *Builder) holderOf(t term) string {
	holder := t.holder
	for _, h := range b.run.EarlierHolders {
		if h.Epoch == t.epoch {
			holder = h.Holder
		}
	}
	if b.run.Lease != nil && t.epoch == b.run.Epoch {
		holder = b.run.Lease.Holder
	}
	return string(holder)
}

// hostEvents returns an event for each host after the first: a resume if the one before it has released the run, and otherwise a
// takeover.
func (b *Builder) hostEvents() (events []Event) {
	var before term
	for _, t := range b.hosts.terms {
		name := "runlog.takeover"
		if before.released != 0 && before.epoch.Leases()+1 == t.epoch.Leases() {
			name = "runlog.resume"
		}
		switch before = t; {
		case t.epoch.Leases() == 1:
		case len(events) == maxEvents:
			b.omitted++
		default:
			var s Span
			s.count("runlog.epoch", int64(t.epoch))
			s.set("runlog.host", b.holderOf(t))
			events = append(events, Event{name, t.began, s.Attributes})
		}
	}
	return events
}
