package rules

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A run that resumes an interrupt continues the work of the interrupted run. So from [command.LevelSafeDefaults] on, it inherits that
// run's metadata, retention time and timeout. Its own values win, unless its sender lacks write: whoever may only approve a dry run
// must not make it a real one. job_dispatch.go has what it inherits for the queue.

// inheritance is what the resumed runs pass on. If they disagree, the run of the earlier decision wins.
type inheritance struct {
	metadata  []byte
	retainMs  *int64
	timeoutMs int64
}

// inheritanceOf returns what r inherits if these are its first events, or nil if it resumes nothing.
func inheritanceOf(tx *transaction, r *stored.Run, events []event.Event) (*inheritance, error) {
	d := events[0].Header.Dialogue
	if d == nil || len(d.Decisions) == 0 || tx.level < command.LevelSafeDefaults || r.RetryOf() != "" { // a retry has inherited all this
		return nil, nil
	}
	var all inheritance
	seen := make(map[stored.StreamID]bool)
	for _, decision := range d.Decisions {
		interrupt, err := pendingInterrupt(tx, r.Thread, decision.InterruptID)
		if err != nil {
			return nil, err
		}
		// Metadata above the limit is refused, so it need not grow further.
		if interrupt == nil || seen[interrupt.RaisedBy] || len(all.metadata) > event.MaxMetadataBytes {
			continue
		}
		seen[interrupt.RaisedBy] = true
		from, err := tx.state.RunOf(interrupt.RaisedBy)
		if err != nil {
			return nil, err
		}
		all.metadata = withInheritedMetadata(all.metadata, from.Metadata, true)
		all.retainMs, all.timeoutMs = cmp.Or(all.retainMs, from.RetainMs), cmp.Or(all.timeoutMs, from.Dispatch.OrZero().Timeout.Ms)
	}
	return &all, nil
}

// checkInheritance refuses the first events of r if its own metadata and the inherited metadata are too large together.
func checkInheritance(tx *transaction, r *stored.Run, own []byte, events []event.Event, sender *event.Sender) (event.Refusal, error) {
	inherited, err := inheritanceOf(tx, r, events)
	if inherited == nil {
		return nil, err
	}
	if max(len(inherited.metadata), len(withInheritedMetadata(own, inherited.metadata, mayOverride(sender)))) > event.MaxMetadataBytes {
		return &event.TooLarge{What: "metadata bytes, with those of the interrupted run", Limit: event.MaxMetadataBytes}, nil
	}
	return nil, nil
}

// inheritFromResumed is called with the first events of r, before their decisions are recorded. r must come from [writableRun].
func inheritFromResumed(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) error {
	inherited, err := inheritanceOf(tx, r, events)
	if inherited == nil {
		return err
	}
	overrides, ownMetadata, ownRetention := mayOverride(sender), r.Metadata, r.RetainMs
	setMetadata(tx, r, withInheritedMetadata(r.Metadata, inherited.metadata, overrides))
	if inherited.retainMs != nil && (r.RetainMs == nil || !overrides) {
		retainRun(tx, r, inherited.retainMs)
	}
	if inherited.timeoutMs > 0 && (r.Dispatch.OrZero().Timeout.Ms == 0 || !overrides) {
		r.ChangeDispatch(func(d *command.Dispatch) { d.Timeout = command.Timeout{Ms: inherited.timeoutMs} })
	}
	if r.Holder != "" {
		beginTimeout(tx, r)
	}
	runChanged(tx, r)
	// If an earlier entry has created the run, readers of the change feed have seen it without these values.
	if r.SID.Index() != tx.index && (!sameMetadata(ownMetadata, r.Metadata) || !sameRetention(ownRetention, r.RetainMs)) {
		tx.announce(event.ChangeUpdated, r)
	}
	return nil
}

func mayOverride(sender *event.Sender) bool { return sender == nil || sender.Writes }
