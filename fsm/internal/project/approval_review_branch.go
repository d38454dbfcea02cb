package project

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// An agent acts on the conversation of its branch. If staff approve the refund of order A, and the approving run follows the job
// about order B, the agent refunds B. So the run that asked must be on the branch of the run that approves.

// followsInterruptedRun reports whether a run with this id and parent has the interrupted run on its branch. It is also true if deleted runs
// hide that. runs are those of the thread. The run need not exist yet.
func followsInterruptedRun(runs []*state.RunRead, id, parent event.RunID, interrupted stored.StreamID) bool {
	// Queued runs count, because they get their turns before this one does.
	turns := inTurnOrder(slices.DeleteFunc(slices.Clone(runs), func(s *state.RunRead) bool { return isSkipped(s.Run) && s.Run.ID != parent }))
	if !slices.ContainsFunc(turns, func(s *state.RunRead) bool { return s.Run.ID == id }) {
		turns = append(turns, &state.RunRead{Run: &stored.Run{ID: id, Parent: parent}})
	}
	branch, missing := followBack(turns, id, func(turns []*state.RunRead, i int) event.RunID {
		if turns[i].Run.Parent == "" && i > 0 {
			return turns[i-1].Run.ID
		}
		return predecessor(turns, i)
	})
	return missing != "" || slices.ContainsFunc(branch, func(s *state.RunRead) bool { return s.Run.SID == interrupted })
}
