package rules

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
)

// The rules with which a user deletes a run or a thread. The ids of deleted runs stay used. The flusher removes their keys
// later, and until then nothing refers to these keys.

// deletedByUser is the argument "purged" for these deletions. It is true only when a retention time is over.
const deletedByUser = false

// deleteRun deletes an ended run, unless an open run still needs it.
func deleteRun(tx *transaction, c *command.DeleteRun) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case !r.Ended():
		return refuse(&event.RunActive{ActiveRunID: r.ID}), nil
	}
	// An open retry can still need the step records of this run.
	if retry := tx.state.OpenRuns.RetryAfter(r); retry != nil {
		return refuse(&event.RunActive{ActiveRunID: retry.ID}), nil
	}
	// Say r has asked for the approval of a tool call, and the run with the approval still waits in the thread's queue. Without
	// r's interrupt, the approved call could be replaced meanwhile.
	protects, err := state.ProtectsApproval(tx.state, r, tx.state.InterruptsOf)
	if err != nil {
		return command.Result{}, err
	}
	if protects {
		oldestOpen := tx.state.OpenRuns.InThread(r.Thread)[0]
		return refuse(&event.RunActive{ActiveRunID: oldestOpen.ID}), nil
	}
	// The run's records can be the only proof that an approved tool has run. So the interrupts with those approvals are cancelled
	// before the run goes.
	return cancelInterruptsAndDropRun(tx, r, deletedByUser)
}

// deleteThread deletes all runs of a thread, the oldest first, unless one is open.
func deleteThread(tx *transaction, c *command.DeleteThread) (command.Result, error) {
	if open, busy := tx.state.OpenRuns.Newest(c.Thread); busy {
		return refuse(&event.RunActive{ActiveRunID: open}), nil
	}
	t, err := tx.state.FindThread(c.Thread)
	if err != nil {
		return command.Result{}, err
	}
	runs, err := newestRuns(tx, &t, t.Live) // Live counts the runs that the thread still has
	if err != nil {
		return command.Result{}, err
	}
	for _, sid := range slices.Backward(runs) {
		r, err := tx.state.RunOf(sid)
		if err == nil {
			err = dropRun(tx, r, deletedByUser)
		}
		if err != nil && !errors.Is(err, event.ErrRunDeleted) {
			return command.Result{}, err
		}
	}
	return command.Result{}, nil
}
