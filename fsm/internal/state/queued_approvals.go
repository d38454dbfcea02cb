package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A person can approve a tool call while another run of the thread is open. The approval then waits in the thread's queue:
//
//   - Run A has ended with an interrupt: may the tool call "c1", a payment of 5 euros, be executed?
//   - Run B has started since then, and is still open.
//   - Run C brings the approval, and is queued behind B.
//
// If B now wrote another call "c1", a payment of 500 euros, C would execute that one. Apply refuses such an event, but needs A's stored
// interrupt to recognize it. So A must not be deleted while C waits. This file finds such approvals.

// WaitingApproval returns the run that has approved an interrupt, if that run still waits behind another one (C in the example).
// Otherwise it returns nil. Below [command.LevelConversations], it always returns nil.
func WaitingApproval(s *State, thread event.ThreadID, interrupt *stored.Interrupt) *stored.OpenRun {
	approvingRun := s.OpenRuns.BySID[interrupt.ApprovedBy]
	if approvingRun == nil || !canBeMisapplied(interrupt) {
		return nil
	}
	firstInQueue := s.OpenRuns.InThread(thread)[0]
	if firstInQueue.SID == approvingRun.SID {
		return nil
	}
	return approvingRun
}

// canBeMisapplied reports whether another run could make the approval of an interrupt count for something else. It could write another
// tool call with the approved id. Or it could raise another interrupt with the same id, although the approval names the interrupted run.
func canBeMisapplied(interrupt *stored.Interrupt) bool {
	namesToolCall := interrupt.Call != ""
	approvalNamesRun := interrupt.Pinned
	return namesToolCall || approvalNamesRun
}

// ProtectsApproval reports whether an ended run (A in the example) must be kept, because one of its interrupts has a
// [WaitingApproval]. The caller must hold the state's lock.
func ProtectsApproval(s *State, run *stored.Run, readInterrupts interruptReader) (bool, error) {
	hasRaisedInterrupts := run.Status == event.StatusWaiting
	if !hasRaisedInterrupts || !hasQueue(s, run.Thread) {
		return false, nil
	}
	thread, err := s.FindThread(run.Thread)
	if err != nil {
		return false, err
	}
	interrupts, err := readInterrupts(&thread, run.Thread)
	for _, interrupt := range interrupts { // in any order
		isRaisedByRun := interrupt.RaisedBy == run.SID
		if isRaisedByRun && WaitingApproval(s, run.Thread, interrupt) != nil {
			return true, nil
		}
	}
	return false, err
}

// hasQueue reports whether an open run of the thread is behind another one.
func hasQueue(s *State, thread event.ThreadID) bool { return len(s.OpenRuns.InThread(thread)) > 1 }
