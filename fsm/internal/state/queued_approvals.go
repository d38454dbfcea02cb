package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A run can end with an interrupt that lets a person approve a tool call. The run with that approval can then be queued behind
// another open run of the thread. That other run could write a different call with the same id, which would be executed
// instead. Only the stored interrupt lets Apply refuse this. So the interrupt must not be deleted meanwhile, and must go on naming
// the run with the approval (ApprovedBy).

// WaitingApproval returns the waiting run whose approval the interrupt protects in this way, or nil. Below
// [event.LevelConversations], there is none.
func WaitingApproval(s *State, thread event.ThreadID, i *stored.Interrupt) *stored.OpenRun {
	approval := s.OpenRuns.BySID[i.ApprovedBy]
	// There is nothing to protect if the run with the approval is not open, or if the approval is tied neither to a tool
	// call (Call) nor to the interrupted run (Pinned). Nor is there if that run is the thread's oldest open one, because then it
	// waits for no other.
	if approval == nil || i.Call == "" && !i.Pinned || s.OpenRuns.InThread(thread)[0].SID == approval.SID {
		return nil
	}
	return approval
}

// ProtectsApproval reports whether an interrupt of the run has a [WaitingApproval]. The caller must hold the state's lock.
func ProtectsApproval(s *State, r *stored.Run, interrupts interruptReader) (bool, error) {
	// Only a run with the status waiting has raised interrupts. And an approval can only wait if two runs are open.
	if r.Status != event.StatusWaiting || len(s.OpenRuns.InThread(r.Thread)) < 2 {
		return false, nil
	}
	t, err := s.FindThread(r.Thread)
	if err != nil {
		return false, err
	}
	all, err := interrupts(&t, r.Thread)
	for _, i := range all { // in any order
		if i.AskedBy == r.SID && WaitingApproval(s, r.Thread, i) != nil {
			return true, nil
		}
	}
	return false, err
}
