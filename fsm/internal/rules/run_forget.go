package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A deleted run leaves a tombstone: its id, and its position in its thread. These rules remove tombstones after their
// time.
//
// The leader proposes each removal (a verdict), and the rule checks again that it is due. tx.effects and tx.effect add the
// change to the state hash. The cycle in it is the range of epochs for new runs, which keeps a run with a reused id apart from
// the old one.

// forgetRun frees the id of a deleted run.
func forgetRun(tx *transaction, id event.RunID) (command.Result, error) {
	n, due, err := state.Forgettable(tx.state, id, tx.now)
	if !due {
		return refuse(event.ErrStaleVerdict), err
	}
	stored.ForgetName(tx.changes, id, n)
	tx.effects.Write(n.SID[:])
	tx.effect(tx.changes.Meta.Forgetting.Cycle)
	recordErasure(tx) // an id can name a person, so its copies in files must be erased later, too
	return command.Result{}, nil
}

// forgetPositions removes the positions of deleted runs at the beginning of a thread. If nothing is left, it removes the thread.
//
// If the first run stays for ever, the thread keeps about 60 bytes for each later run that is deleted, but not its id.
func forgetPositions(tx *transaction, thread stored.Fingerprint) (command.Result, error) {
	head, err := tx.state.FindHead(thread)
	if err != nil {
		return command.Result{}, err
	}
	// due is the number of positions at the beginning whose time is over. It is 0 if the leader's verdict is outdated.
	due, _, err := tx.changes.Meta.DuePositions(&head, command.MaxForgottenPositions, func(n event.Ordinal) (stored.Occupant, error) {
		return tx.state.FindPosition(stored.Position{Thread: thread, Ordinal: n})
	})
	if due == 0 || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	stored.ForgetPositions(tx.changes, thread, head, due)
	tx.effects.Write(thread[:])
	tx.effect(uint64(due), tx.changes.Meta.Forgetting.Cycle)
	// The interrupts of deleted runs have left empty keys, which are removed now, too.
	return command.Result{}, stored.ForgetInterrupts(tx.changes, thread, tx.state.Latest.Txn, tx.state.Overlays())
}
