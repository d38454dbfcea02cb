package continuation

import (
	"strings"

	"github.com/runlog/runlog/event"
)

// If the cluster ends a run, it appends events that close the open messages and tool calls. A retry must see what the hosts have
// left open, so it reads the run only up to these events. This file finds where they begin.

// hostEnd returns the offset after the last event that a host has written to the run.
func hostEnd(log Log, r *Run) (end event.Offset, err error) {
	endedByCluster := r.lackedHost() || r.TimedOut
	if !endedByCluster {
		return r.Tail, nil
	}
	err = log.Read(r, 0, func(e event.Record) bool {
		if isFromHost(r, e) {
			end = e.Offset + 1
		}
		return true
	})
	return end, err
}

// lackedHost reports whether the run has ended only because it had no host: it was lost, or its hosts died before any timeout.
func (r *Run) lackedHost() bool { return r.Status == event.StatusLost || r.HostsDied && !r.TimedOut }

// isFromHost tells a host's events from those of the cluster, which have the run's end time and are no step records.
func isFromHost(r *Run, e event.Record) bool {
	return e.Time < r.EndedAt || event.IsStepRecord(e.Raw) || r.TimedOut && isStartEvent(textOf(e.Raw, "type"))
}

// isStartEvent reports whether an event of a type begins a message or a call. The cluster writes none of these, and a host can write
// one in the millisecond in which its run times out.
func isStartEvent(typ string) bool {
	return strings.HasSuffix(typ, "_START") || strings.HasSuffix(typ, "_CHUNK")
}
