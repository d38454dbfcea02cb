package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A run that resumes an interrupt continues the work of the interrupted run. So from [event.LevelSafeDefaults] on, it inherits that
// run's metadata, retention time and timeout. Its own values win, unless its sender lacks write: whoever may only approve a dry run
// must not make it a real one. job_dispatch.go has what it inherits for the queue.

// resumedRun returns the run from which r inherits if these are its first events, or nil. The first decision selects it.
func resumedRun(tx *transaction, r *stored.Run, events []event.Event) (*stored.Run, error) {
	d := events[0].Header.Dialogue
	if d == nil || len(d.Decisions) == 0 || tx.level < event.LevelSafeDefaults || r.RetryOf() != "" { // a retry has inherited all this
		return nil, nil
	}
	interrupt, err := pendingInterrupt(tx, r.Thread, d.Decisions[0].InterruptID)
	if interrupt == nil || err != nil {
		return nil, err
	}
	return tx.state.RunOf(interrupt.AskedBy)
}

// checkInheritance refuses the first events of r if its own metadata and the inherited metadata are too large together.
func checkInheritance(tx *transaction, r *stored.Run, own []byte, events []event.Event, sender *event.Sender) (event.Refusal, error) {
	interrupted, err := resumedRun(tx, r, events)
	if interrupted == nil || len(event.InheritMetadata(own, interrupted.Metadata, mayOverride(sender))) <= event.MaxMetadataBytes {
		return nil, err
	}
	return &event.TooLarge{What: "metadata bytes, with those of the interrupted run", Limit: event.MaxMetadataBytes}, nil
}

// inheritFromResumed is called with the first events of r, before their decisions are recorded. r must come from [writableRun].
func inheritFromResumed(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) error {
	interrupted, err := resumedRun(tx, r, events)
	if interrupted == nil {
		return err
	}
	overrides := mayOverride(sender)
	setMetadata(tx, r, event.InheritMetadata(r.Metadata, interrupted.Metadata, overrides))
	if interrupted.RetainMs != nil && (r.RetainMs == nil || !overrides) {
		retainRun(tx, r, interrupted.RetainMs)
	}
	if ms := interrupted.Dispatch.OrZero().Timeout.Ms; ms > 0 && (r.Dispatch.OrZero().Timeout.Ms == 0 || !overrides) {
		r.ChangeDispatch(func(d *event.Dispatch) { d.Timeout = event.Timeout{Ms: ms} })
	}
	if r.Holder != "" {
		beginTimeout(tx, r)
	}
	runChanged(tx, r)
	return nil
}

func mayOverride(sender *event.Sender) bool { return sender == nil || sender.Writes }
