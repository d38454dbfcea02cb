package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A user rewrites the message that led to a tool call, while that call waits for an approval. The run of this edit cancels the
// interrupt, and branches off before the interrupted run. Normally an interrupt opens again if the run that closed it does not
// succeed. But after an edit, nobody may approve the old call any more.

// replacesInterruptedRun reports whether r, which has closed the interrupt i, is such an edit.
func replacesInterruptedRun(tx *transaction, r *stored.Run, i *stored.Interrupt) (bool, error) {
	switch {
	case tx.level < command.LevelConversations, i.Status != event.InterruptCancelled:
		return false, nil
	case r.Parent == "": // r does not branch off
		return false, nil
	case r.Dispatch.OrZero().Caller != "": // r is a child. Its caller waits, and the call can go on only if the interrupt opens again
		return false, nil
	case r.Parent == r.ID: // a run that is its own parent begins a new branch, before all earlier runs
		return true, nil
	}
	parent, refusal, err := existingRun(tx, r.Parent)
	// If the parent is deleted, nobody can tell whether it was older than the interrupted run. Then it is safer to keep the
	// interrupt closed.
	if refusal != nil || err != nil {
		return errors.Is(refusal, event.ErrRunDeleted), err
	}
	interrupted := i.RaisedBy
	return parent.Thread == r.Thread && createdBefore(parent.SID, interrupted), nil
}
