package stored

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/slots"
)

// An agent can have a concurrency: the most runs that it may have on hosts. Package slots counts these slots. This file
// keeps that count current for the open runs, and shows readers which runs wait for a slot. A
// [slots.Gate] decides from the count and the agents' settings whether a ready run may get a host.

// slotState returns how an open run counts in the concurrency of its agent.
func (h *Head) slotState() slots.State {
	switch {
	// Only runs that were created for a host to claim (Offered) count. A run that its host has created itself takes no slot.
	case !h.Offered():
		return slots.Absent
	case h.Lease == event.LeaseStateHeld:
		return slots.OnHost
	// A run without a host needs no slot if it is cancelled, or still waits for something else (Deferred), such as a time or
	// its turn in the thread.
	case h.CancelRequested || h.Dispatch.Deferred():
		return slots.Absent
	}
	return slots.Ready
}

func (e *OpenRun) slotRun() slots.Run { return slots.RunOf(e.thread.ID, e.dispatch, e.lease) }

// count changes how a run counts in the concurrency of its agent.
func (o *OpenRuns) count(e *OpenRun, state slots.State) {
	if state != e.counted {
		o.slots.Move(e.slotRun(), e.counted, state)
		e.counted = state
	}
}

// SetLevel sets the level of the cluster, on which [OpenRuns.Admits] depends.
func (o *OpenRuns) SetLevel(level event.Level) { o.slots.Level = level }

// Admits reports whether the concurrency of its agent allows a host for an open run.
func (o *OpenRuns) Admits(r *Run, agents *command.Agents) bool {
	return o.BySID[r.SID].admitted(o.slots.Gate(agents))
}

func (e *OpenRun) admitted(gate *slots.Gate) bool {
	return e.counted != slots.Ready || gate.Admits(e.slotRun())
}

// ShowConcurrency corrects v, the view of a run that readers get. If v says that the run waits for a host, but its agent has no
// slot for it, v then says that it waits for a limit. v can be nil.
func (o *OpenRuns) ShowConcurrency(v *event.Run, agents *command.Agents) {
	if !MayLackASlot(v, agents) {
		return
	}
	gate := o.slots.Gate(agents)
	if gate.Free(v.Agent) > 0 {
		return
	}
	for _, e := range slices.Backward(o.InThread(v.ThreadID)) {
		if e.ID == v.RunID {
			if !e.admitted(gate) {
				v.Wait.For = event.WaitLimit
			}
			return
		}
	}
}

// MayLackASlot reports whether a run may be waiting for a slot, so that [OpenRuns.ShowConcurrency] can change its view.
func MayLackASlot(v *event.Run, agents *command.Agents) bool {
	return v != nil && v.Wait != nil && v.Wait.For == event.WaitHost && agents.Of(v.Agent).Concurrency > 0
}

// Waits returns a function that says what an open run waits for, or "" if it does not. The function is valid until a run changes.
func (o *OpenRuns) Waits(agents *command.Agents) func(*OpenRun) event.WaitReason {
	gate := o.slots.Gate(agents)
	return func(e *OpenRun) event.WaitReason {
		if !e.waits {
			return "" // the run has a host, or was not created for a claim
		}
		if reason := o.waitOf(e, agents); reason != event.WaitHost || e.admitted(gate) {
			return reason
		}
		return event.WaitLimit
	}
}

// ByAgent returns the numbers of running and waiting runs of each agent that has open runs.
func (o *OpenRuns) ByAgent(agents *command.Agents) map[event.AgentName]*event.AgentStatus {
	all, waitOf := make(map[event.AgentName]*event.AgentStatus), o.Waits(agents)
	for _, e := range o.Order {
		if e.Gone {
			continue
		}
		name := e.dispatch.OrZero().Agent
		s := all[name]
		if s == nil {
			s = &event.AgentStatus{Agent: name, Waiting: make(map[event.WaitReason]int)}
			all[name] = s
		}
		if reason := waitOf(e); reason != "" {
			s.Waiting[reason]++
		} else {
			s.Running++
		}
	}
	return all
}
