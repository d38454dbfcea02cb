package steps

import (
	"cmp"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// waitList has the blocked waits of one run, in the order in which they have begun. Each waits for a time, a message or a child
// run. The methods give the [waitScheduler] what it needs for its decisions.
type waitList []*wait

// awaited returns the messages and children that the cluster must watch for, and the earliest time of the waits, or noTime.
func (ws waitList) awaited() (a client.Awaited, until event.Time) {
	for _, w := range ws {
		a.Message = a.Message || w.message && w.messageAt == noTime
		if w.key != "" && !w.call.Ended {
			if a.Calls == nil {
				a.Calls = make([]string, 0, len(ws))
			}
			a.Calls = append(a.Calls, w.key)
		}
		if w.until != noTime && (until == noTime || w.until < until) {
			until = w.until
		}
	}
	return a, until
}

// recordArrivals gives the waits what the cluster has reported. A message counts as having come at messageAt.
func (ws waitList) recordArrivals(arrived client.Arrived, messageAt event.Time) {
	ended := map[string]event.Call{}
	for _, c := range arrived.Calls {
		ended[c.Key] = c
	}
	for _, w := range ws {
		if c, ok := ended[w.key]; ok {
			w.call = c
		}
		if w.message && arrived.Message {
			w.messageAt = cmp.Or(w.messageAt, messageAt)
		}
	}
}

// firstOver returns the wait that has been over for the longest time, or nil.
func (ws waitList) firstOver(now time.Time) (first *wait) {
	for _, w := range ws {
		at := w.overSince(now)
		// If the scope is about to continue a wait of an earlier host, that one may have ended first.
		heldBack := w.scope.resuming != 0
		// A wait is unwanted if its step is about to give up, for example because its context has ended.
		if at == noTime || heldBack || w.unwanted() {
			continue
		}
		if first == nil || at < first.overSince(now) {
			first = w
		}
	}
	return first
}

// competitors is for a wait w that is over. If its timer has ended it, the message or child of another wait may have come before,
// although the cluster has not reported that yet. competitors returns those messages and children.
func (ws waitList) competitors(w *wait) client.Awaited {
	if w.hasArrival() {
		return client.Awaited{}
	}
	others := slices.DeleteFunc(slices.Clone(ws), func(other *wait) bool { return other == w || other.unwanted() })
	awaited, _ := others.awaited()
	return awaited
}

// hasArrival reports whether the wait's child has ended, or its message has come.
func (w *wait) hasArrival() bool { return w.call.Ended || w.messageAt != noTime }

// finishInDrain reports whether a host that drains should let one of the waits finish, so that the step around it can finish, too.
func (ws waitList) finishInDrain() bool {
	return slices.ContainsFunc(ws, func(w *wait) bool {
		soon := w.scope.execution.clock.after(keepFor) // the longest wait for which a host keeps a run
		switch {
		case w.scope.once: // the step around it has NoRepeat, and could not run again
			return true
		case w.scope.parent == nil: // no step is around it
			return false
		}
		return w.hasArrival() || w.until != noTime && w.until <= soon
	})
}

// needHost reports whether one of the waits needs this host.
func (ws waitList) needHost() bool {
	return slices.ContainsFunc(ws, func(w *wait) bool { return w.needsHost })
}
