package acphost

import (
	"context"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// The host stores each ACP session (a chat with its agent) as one thread. A turn is the agent's work on one prompt. This file
// reads the present state of such a thread: its newest runs, and its interrupts.

// recentRuns is how many runs a threadState has at least, if the thread has that many.
const recentRuns = 8

// threadState is the present state of a thread, with its newest runs, the newest first. It leaves out the runs that are queued,
// or that were cancelled in the queue (skipped), because they are not part of the conversation.
type threadState struct{ client.Thread }

func readThreadState(ctx context.Context, c *client.Client, thread event.ThreadID) (threadState, error) {
	// If the newest runs are queued or skipped, read again with a larger limit. So the whole state is from one moment.
	for limit := recentRuns; ; limit = min(4*limit, event.MaxRunLimit) {
		t, err := c.Thread(ctx, thread, client.ThreadQuery{Limit: limit, Messages: new(0), Read: linearizable})
		t.Runs = slices.DeleteFunc(t.Runs, isQueuedOrSkipped)
		switch {
		case err == nil && len(t.Runs) < recentRuns && t.NextCursor != "" && limit < event.MaxRunLimit:
			continue
		case err == nil && len(t.Runs) == 0:
			err = errNoSession
		}
		return threadState{t}, err
	}
}

func (state threadState) newest() event.RunID { return state.Runs[0].RunID }

// lastTurnRun returns the newest run that is not bookkeeping, or the zero value if it is not among the newest runs. A bookkeeping run
// says nothing about how the last turn ended. An example is a run that the host writes only to close a stale interrupt.
func (state threadState) lastTurnRun() event.Run {
	if i := slices.IndexFunc(state.Runs, func(run event.Run) bool { return !isBookkeeping(run) }); i >= 0 {
		return state.Runs[i]
	}
	return event.Run{}
}

// pending returns the interrupts that a host has raised for its agent, and that have no decision in the log.
func (state threadState) pending() []event.Interrupt {
	return slices.DeleteFunc(slices.Clone(state.Interrupts), func(interrupt event.Interrupt) bool {
		// A host puts the id of the run into the id of its interrupt. If the id names no run, or another one, some other
		// writer of the thread has raised the interrupt, and it is left out.
		runInID, _ := interruptedRun(interrupt.InterruptID)
		return interrupt.Status != event.InterruptPending || runInID != interrupt.RunID
	})
}

// openInterrupt returns the interrupt whose decision the session waits for: the one that this host's running turn has raised, or
// the one with which the last run has ended. Other pending interrupts belong to turns that have ended.
func (state threadState) openInterrupt(s *session) (event.Interrupt, bool) {
	live := ""
	if t := s.currentTurn(); t != nil {
		live = t.openInterrupt()
	}
	for _, interrupt := range state.pending() {
		if interrupt.InterruptID == live || interrupt.RunID == state.lastTurnRun().RunID {
			return interrupt, true
		}
	}
	return event.Interrupt{}, false
}
