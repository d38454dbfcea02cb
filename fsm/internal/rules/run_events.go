package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// How events are added to a run: [checkEvents] checks them, [addBareEvent] adds them, and [concludeEvents] updates everything that
// depends on them.

// checkEvents rejects events that do not fit the run's grammar, and decisions on interrupts that are not open.
// [concludeEvents] needs the result. sender is the credential of a command that creates the run with these events, if the
// cluster is secure. It is nil for an append.
func checkEvents(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) (*grammar.Walk, event.Refusal, error) {
	walk, refusal, err := walkEvents(tx, r, events)
	if refusal == nil && err == nil {
		refusal, err = checkInterruptRefs(tx, r, events, sender)
	}
	if refusal == nil && err == nil && r.Tail == 0 {
		refusal, err = checkInheritance(tx, r, r.Metadata, events, sender)
	}
	return walk, refusal, err
}

// walkEvents checks the events against the run's grammar. An [grammar.Walk] does that one event after the other, on a copy of the
// run's progress, such as its open messages. The returned walk has the progress after the events, and the run is not changed.
func walkEvents(tx *transaction, r *stored.Run, events []event.Event) (*grammar.Walk, event.Refusal, error) {
	// The callback cannot return an error. So it leaves a failed read here, which is checked after each event.
	var readErr error
	// Used says whether the run has had an id before. Reuse lets the run start such an id again, unless it is still open. Clusters
	// below LevelAgentStreams forbid that.
	w := grammar.NewWalk(r.Progress(), grammar.Rules{
		Strict: r.Strict, Run: r.ID, Thread: r.Thread, Reuse: tx.level >= command.LevelAgentStreams,
		Used: func(h grammar.IDHash) bool {
			ids, err := tx.state.UsedIDs(r)
			if err != nil {
				readErr = err
			}
			return err == nil && ids.Has(h)
		},
	})
	if len(events) == 0 {
		return nil, &event.InvalidEvent{Reason: "the batch holds no event"}, nil
	}
	for i := range events {
		reason := w.Take(&events[i].Header)
		if readErr != nil {
			return nil, nil, readErr
		}
		if reason != "" {
			return nil, &event.InvalidEvent{Index: i, Reason: reason}, nil
		}
	}
	return w, nil, nil
}

// checkInterruptRefs compares events with the interrupts of their thread.
func checkInterruptRefs(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) (event.Refusal, error) {
	if refusal, err := checkDecisions(tx, r, events, sender); refusal != nil || err != nil {
		return refusal, err
	}
	return checkApprovals(tx, r, events)
}

// addBareEvent adds an event that was sent by itself. Some clients of Durable Streams instead wrap each event in a numbered
// record. The first event of a run decides which form it stores. r must come from [writableRun].
func addBareEvent(tx *transaction, r *stored.Run, raw []byte) {
	if r.Tail == 0 {
		r.Framing.Records = false
	}
	addEvent(tx, r, raw)
}

// addEvent adds a bare event. In a run of records, it wraps the event into a record with the next number. r
// must come from [writableRun].
func addEvent(tx *transaction, r *stored.Run, raw []byte) {
	if r.Framing.Records {
		r.Framing.Seq++
		raw = event.Wrap(make([]byte, 0, len(raw)+event.WrapBytes), r.Framing.Seq, raw)
	}
	tx.changes.AddRecord(&r.LogHead, r.Epoch, tx.now, raw)
}

// concludeEvents updates the run after events that [checkEvents] accepted were added, beginning at offset first. r
// must come from [writableRun]. sender is that of checkEvents.
func concludeEvents(tx *transaction, r *stored.Run, first event.Offset, events []event.Event, walk *grammar.Walk, sender *event.Sender) error {
	if first == 0 {
		if err := inheritFromResumed(tx, r, events, sender); err != nil {
			return err
		}
	}
	if err := recordInterrupts(tx, r, first, events); err != nil {
		return err
	}
	if err := countCallLists(tx, r, events); err != nil { // for the checks of approvals
		return err
	}
	if err := recordNeeds(tx, r, events); err != nil {
		return err
	}
	updateDispatchAfterEvents(tx, r, first, events)
	// An event after RUN_STARTED shows that a host works on the run, perhaps without a lease.
	if r.Tail > 1 {
		beginTimeout(tx, r)
	}
	// Store the walk's progress in the run. After a terminal event, this ends the run.
	return advanceRun(tx, r, walk, events)
}
