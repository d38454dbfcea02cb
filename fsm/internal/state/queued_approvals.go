package state

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// This file finds the interrupts that an approval in a thread's queue still needs. An example with three runs of one thread:
//
//   - Run A has ended with an interrupt that lets a person approve the tool call "c1", a payment of 5 euros.
//   - Run B has started since then, and is still open.
//   - Run C brings the approval. It is queued behind B.
//
// B's events become a part of C's history. If B wrote another call with the id "c1", a payment of 500 euros, C would execute that
// call. Apply refuses such an event of B, but it recognizes the event only by A's stored interrupt, which names the call (Call)
// and run C (ApprovedBy). So while C waits, A must be neither deleted nor purged, and no other approval may replace C in ApprovedBy.

// WaitingApproval returns the run that has approved the interrupt i, if that run still waits behind another one (C in the example).
// Otherwise it returns nil. Below [event.LevelConversations], it always returns nil.
func WaitingApproval(s *State, thread event.ThreadID, i *stored.Interrupt) *stored.OpenRun {
	// ApprovedBy and SID are stream ids, by which the state identifies runs. InThread lists a thread's open runs, the oldest first.
	approval := s.OpenRuns.BySID[i.ApprovedBy]
	// There is nothing to protect in three cases:
	//   - No open run has approved the interrupt.
	//   - The interrupt names no tool call (Call), and the approval does not name the interrupted run either (Pinned). A pinned
	//     approval needs protection, too: B must not raise another interrupt with the same id, which C would then resume.
	//   - The approving run is the thread's oldest open run, so there is no B before it.
	if approval == nil || i.Call == "" && !i.Pinned || s.OpenRuns.InThread(thread)[0].SID == approval.SID {
		return nil
	}
	return approval
}

// ProtectsApproval reports whether the ended run r (A in the example) must be kept, because one of its interrupts has a
// [WaitingApproval]. interrupts reads all stored interrupts of a thread. The caller must hold the state's lock.
func ProtectsApproval(s *State, r *stored.Run, interrupts interruptReader) (bool, error) {
	// Only a run with the status waiting has raised interrupts. And an approval can only wait if two runs are open (B and C).
	if r.Status != event.StatusWaiting || len(s.OpenRuns.InThread(r.Thread)) < 2 {
		return false, nil
	}
	t, err := s.FindThread(r.Thread)
	if err != nil {
		return false, err
	}
	all, err := interrupts(&t, r.Thread)
	for _, i := range all { // in any order
		// AskedBy is the run that has raised the interrupt.
		if i.AskedBy == r.SID && WaitingApproval(s, r.Thread, i) != nil {
			return true, nil
		}
	}
	return false, err
}
