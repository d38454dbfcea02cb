package runtrace

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
)

// Each host that acquires a run has an epoch of its own. This file records when each host began and left, for the takeovers in a
// trace, and for the end of steps that were cut off.

// hosts has the epochs in which a run got events.
type hosts struct {
	queued   bool // the run began without a host, so the trace shows its time in the queue
	epochs   []hostEpoch
	unleased hostEpoch // stands for the time before the first of them
}

// hostEpoch is the work of one host.
type hostEpoch struct {
	epoch    event.Epoch
	holder   event.HolderID // if a step record names it
	began    event.Time
	released event.Time // 0: the host has not said that it leaves
}

func (h *hosts) add(r event.Record) {
	if r.Epoch > h.current().epoch {
		h.epochs = append(h.epochs, hostEpoch{epoch: r.Epoch, began: r.Time})
	}
}

// current returns the newest epoch.
func (h *hosts) current() *hostEpoch {
	if len(h.epochs) == 0 {
		return &h.unleased
	}
	return &h.epochs[len(h.epochs)-1]
}

// endOf returns when the work of an epoch was over at the latest, and whether its host has left on purpose.
func (h *hosts) endOf(epoch event.Epoch, runEnd event.Time) (end event.Time, released bool) {
	switch at, found := slices.BinarySearchFunc(h.epochs, epoch, func(host hostEpoch, e event.Epoch) int { return cmp.Compare(host.epoch, e) }); {
	case found && h.epochs[at].released != 0:
		return h.epochs[at].released, true
	case found && at+1 < len(h.epochs):
		return h.epochs[at+1].began, false
	}
	return runEnd, false
}

// holderOf returns the host of an epoch, or "" if that is no longer known.
func (b *Builder) holderOf(host hostEpoch) string {
	holder := host.holder
	for _, h := range b.run.EarlierHolders {
		if h.Epoch == host.epoch {
			holder = h.Holder
		}
	}
	if b.run.Lease != nil && host.epoch == b.run.Epoch {
		holder = b.run.Lease.Holder
	}
	return string(holder)
}

// hostEvents returns an event for each host after the first: a resume if the one before it has released the run, and otherwise a
// takeover.
func (b *Builder) hostEvents() (events []Event) {
	var before hostEpoch
	for _, host := range b.hosts.epochs {
		name := "runlog.takeover"
		// Leases is the number of the lease within the run. If one is missing in between, a host has got the run and written nothing.
		// That counts as a takeover.
		if before.released != 0 && before.epoch.Leases()+1 == host.epoch.Leases() {
			name = "runlog.resume"
		}
		before = host
		switch {
		case host.epoch.Leases() == 1: // the first host
		case len(events) == maxEvents:
			b.omitted++ // the run's span reports this number
		default:
			// The span only collects the attributes.
			var s Span
			s.count("runlog.epoch", int64(host.epoch))
			s.set("runlog.host", b.holderOf(host))
			events = append(events, Event{name, host.began, s.Attributes})
		}
	}
	return events
}
