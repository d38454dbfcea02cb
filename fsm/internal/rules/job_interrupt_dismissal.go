package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A user sends a message while run A works, so the message's run B is queued. Then A ends with an interrupt. The user has moved on
// without seeing it, so B cancels ("dismisses") that interrupt when it gets its turn. An interrupt that was pending before B was
// created stays, because the user could see it. So does one of another independent job. RaisedBy is the run that has raised an interrupt.

// newestInterruptedRun returns what a new queued run stores for [dismissInterrupts]: the newest run with a pending interrupt that
// started, its first event, does not resume. It is zero if there is none.
func newestInterruptedRun(tx *transaction, thread event.ThreadID, started *event.Event) (newest stored.StreamID, err error) {
	pending, err := pendingInterrupts(tx, thread)
	if err != nil {
		return newest, err
	}
	for _, i := range pending {
		if createdBefore(newest, i.RaisedBy) && !resumes(started, i.ID) {
			newest = i.RaisedBy
		}
	}
	return newest, nil
}

// resumes reports whether an event resumes an interrupt.
func resumes(e *event.Event, interrupt string) bool {
	return e.Header.Dialogue != nil && slices.ContainsFunc(e.Header.Dialogue.Decisions, func(a event.DecisionRef) bool { return a.InterruptID == interrupt })
}

// dismissInterrupts is called when the queued run r gets its turn. It cancels the interrupts that were raised, or have opened again,
// since r was created. No event records these cancellations, so they are not undone if r fails.
//
// If the interrupted run is a child, its caller still waits for a result. r then gives that result, so d, its new dispatch, inherits
// from the child's.
func dismissInterrupts(tx *transaction, r *stored.Run, d *command.Dispatch) error {
	pending, err := pendingInterrupts(tx, r.Thread)
	if err != nil || len(pending) == 0 {
		return err
	}
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	// Await.Retry says that r already had its turn, but then had to wait for a retry of the failed run before it.
	newestSeen := r.Dispatch.NewestInterrupted // from newestInterruptedRun
	if r.Dispatch.Await.Retry {                // this is r's second turn, and the first has dismissed the older interrupts
		newestSeen = r.SID
	}
	for _, id := range stored.SortedKeys(pending) {
		i := *pending[id]
		interrupted, err := tx.state.RunOf(i.RaisedBy)
		if err != nil {
			return err
		}
		isNewToUser := createdBefore(newestSeen, i.RaisedBy) || interrupted.EndedAt > r.StartedAt
		if !isNewToUser {
			continue
		}
		ofOtherJob, err := inOtherJobs(tx, r, interrupted)
		if err != nil {
			return err
		}
		if ofOtherJob {
			continue
		}
		i.Status, i.ResumingRun = event.InterruptCancelled, r.ID
		setInterrupt(tx, t, r.Thread, all, i)
		if from := interrupted.Dispatch.OrZero(); from.Caller != "" {
			inheritFrom(d, from)
		}
	}
	return nil
}

// pendingInterrupt returns the interrupt with an id, or nil unless it is open.
func pendingInterrupt(tx *transaction, thread event.ThreadID, id string) (*stored.Interrupt, error) {
	t, err := tx.state.FindThread(thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := tx.state.InterruptsOf(&t, thread)
	if i := all[stored.FingerprintOf(id)]; i != nil && i.Status == event.InterruptPending {
		return i, err
	}
	return nil, err
}

// pendingInterrupts returns the open interrupts of a thread by the hash of their ids.
func pendingInterrupts(tx *transaction, thread event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	t, err := tx.state.FindThread(thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := tx.state.InterruptsOf(&t, thread)
	pending := make(map[stored.Fingerprint]*stored.Interrupt)
	for id, i := range all {
		if i.Status == event.InterruptPending {
			pending[id] = i
		}
	}
	return pending, err
}
