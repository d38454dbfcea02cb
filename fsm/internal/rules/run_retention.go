package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for retention, which limits how long ended runs are kept. This file changes the setting, and purges (deletes) a run whose
// time is over. A deletion can also cancel interrupts of the run's thread: see [cancelInterruptsAndDropRun].

// setRetention changes how long ended runs are kept. It purges no runs itself. The leader proposes a command for each
// run to purge.
func setRetention(tx *transaction, c *command.SetRetention) command.Result {
	mt := &tx.changes.Meta
	// A deleted run leaves a tombstone, which keeps its id in use for ForgetAfterMs. Tombstones that older versions have written
	// lack the time of the deletion. For them, the period begins at Forgetting.Since, when this setting is switched on.
	if c.ForgetAfterMs != nil {
		if mt.Retention.ForgetAfterMs == nil {
			mt.Forgetting.Since = tx.now
		}
		tx.effect(uint64(*c.ForgetAfterMs), uint64(mt.Forgetting.Since))
	}
	mt.Retention.Retention = event.Retention{MaxAgeMs: clonePointer(c.MaxAgeMs), MaxRuns: clonePointer(c.MaxRuns), ForgetAfterMs: clonePointer(c.ForgetAfterMs)}
	// Add the new setting to the state hash.
	var e stored.Encoder
	mt.Retention.Encode(&e)
	tx.effects.Write(e.B)
	return command.Result{}
}

// suspendRetention stops purging in a cluster that was created from a backup. Otherwise restored runs could be purged
// at once.
func suspendRetention(tx *transaction) {
	if rt := &tx.changes.Meta.Retention; rt.Used() {
		rt.Suspended = true
		tx.effects.WriteString("suspended")
	}
}

// purgeRun deletes a run whose retention time is over. It checks this itself. The leader's verdict only names the run.
func purgeRun(tx *transaction, c *command.PurgeRun) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	// c.Newer is the number of runs that ended later, as the leader has counted it. The limit on the number of runs needs it.
	over, err := tx.state.RetentionExpired(r, tx.now, c.Newer, tx.state.InterruptsOf)
	if err != nil {
		return command.Result{}, err
	}
	if !over {
		return refuse(event.ErrStaleVerdict), nil
	}
	return cancelInterruptsAndDropRun(tx, r, true)
}

// cancelInterruptsAndDropRun deletes a single run of a thread with [dropRun], after it has made the thread safe without that run.
//
// The run may have executed an approved tool and then failed, so that the interrupt is pending again. Its records are then the only
// evidence that the tool has run, and without them a second approval could repeat the effect. So such interrupts are cancelled. If an
// open run has already resumed one of them, the deletion is refused.
func cancelInterruptsAndDropRun(tx *transaction, r *stored.Run, purged bool) (command.Result, error) {
	if tx.level < command.LevelEndings {
		return command.Result{}, dropRun(tx, r, purged)
	}
	interrupts, resuming, err := state.InterruptsThatNeed(tx.state, r)
	if err != nil {
		return command.Result{}, err
	}
	if resuming != "" {
		return refuse(&event.RunActive{ActiveRunID: resuming}), nil
	}
	if len(interrupts) > 0 {
		if err := cancelUnprovable(tx, r.Thread, interrupts); err != nil {
			return command.Result{}, err
		}
	}
	return command.Result{}, dropRun(tx, r, purged)
}

// cancelUnprovable cancels the interrupts whose evidence [cancelInterruptsAndDropRun] deletes. It records no deciding run for them, so no run's
// failure can reopen them.
func cancelUnprovable(tx *transaction, thread event.ThreadID, interrupts []*stored.Interrupt) error {
	t, err := writableThread(tx, thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, thread)
	if err != nil {
		return err
	}
	for _, pending := range interrupts {
		cancelled := *pending
		cancelled.Status, cancelled.ResumingRun = event.InterruptCancelled, ""
		setInterrupt(tx, t, thread, all, cancelled)
		interrupted, err := tx.state.RunOf(cancelled.RaisedBy)
		// Interrupted says that the interrupted run is a child with pending interrupts. End its call, because its caller must not wait
		// for a decision that cannot come.
		if err == nil && interrupted.Interrupted() {
			err = closeInterrupts(tx, interrupted, event.StopCaller)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// clonePointer returns a pointer to a copy of *p, or nil if p is nil.
func clonePointer[T any](p *T) *T {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}
