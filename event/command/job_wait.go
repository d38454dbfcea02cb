package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
)

// A run can wait for three things: a time (sleep), a message (inbox), or its children (calls). It can give up its host or
// its concurrency slot meanwhile. This file has the commands for that.

// Await says what ends the wait of a run. The first of these things is enough. The zero value waits for nothing.
type Await struct {
	Until   event.Time // 0: no time
	Message bool       // its inbox is not empty
	Calls   bool       // a run that it has called has ended
	Caller  bool       // it is a deferred child, and its caller has ended
	// Retry is set if the run already had its turn in the thread, and then the failed run before it was retried. The retry
	// goes first, so this run waits for its end.
	Retry bool
}

// Wait returns the wait as readers see it.
func (a Await) Wait() event.Wait {
	switch {
	case a.Caller:
		return event.Wait{For: event.WaitCaller}
	case a.Retry:
		return event.Wait{For: event.WaitThread}
	case a.Calls:
		return event.Wait{For: event.WaitCalls, Until: a.Until}
	case a.Message:
		return event.Wait{For: event.WaitMessage, Until: a.Until}
	}
	return event.Wait{For: event.WaitTime, Until: a.Until}
}

// ReleaseToWait gives up a lease, and lets the run wait. If one of the things has happened already, the run is ready at once.
type ReleaseToWait struct {
	Run     event.RunID
	Epoch   event.Epoch
	Until   event.Time
	Message bool
	Calls   []childrun.CallID
}

// SetSlot gives up the concurrency slot that a run with a host has in its [event.Limit]. If Yield is false, it takes the
// slot back. If the run must wait for a slot, Result.Run has a Wait.
type SetSlot struct {
	Run   event.RunID
	Epoch event.Epoch
	Yield bool
}

// Kind returns the command's number.
func (*ReleaseToWait) Kind() Kind { return KindReleaseToWait }

// Kind returns the command's number.
func (SetSlot) Kind() Kind { return KindSetSlot }

// SlotState is the state of a run's concurrency slot: how a run with a host counts in its [event.Limit]. The numbers are stored.
type SlotState uint8

// The states of a slot.
const (
	SlotTaken   SlotState = 0
	SlotYielded SlotState = 1 // the run only waits for its children, and does not count
	SlotWanted  SlotState = 2 // the run gets the next free slot
	SlotLeft    SlotState = 3 // its lease has expired while it had no slot, so its next host must wait for one
)

// StartRun is the leader's verdict that the time has come for which a run waits. Apply refuses it (StaleVerdict) if the
// log's time is earlier.
type StartRun struct{ Run event.RunID }

// Kind returns the command's number.
func (StartRun) Kind() Kind { return KindStartRun }
