package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// What happens when a run has got its terminal event, whether a host or the cluster has written it.

// markEnded stores the end in the run and in the indexes.
func markEnded(tx *transaction, r *stored.Run, status event.Status) {
	r.Status = status
	r.Terminal = r.Tail - 1
	r.EndedAt = tx.now
	tx.state.OpenRuns.Remove(r)
	tx.state.Cache.ForgetUsed(r.SID) // no event can be added any more, so none is checked against the ids that the run has used
	const flushBytes = 192           // about what this change adds to the next flush
	tx.changes.Mark(r.SID, stored.ChangeEnded, flushBytes)
	if r.RetainMs != nil {
		tx.changes.Meta.Retention.Own++ // the ended runs with their own retention time
	}
	markUnarchived(tx, r) // queues the run for the archive, if there is one
	touchIndex(tx, r)     // tells the search index
}

// keepError stores the error of an ended run in its head, so that a list has it without the archive. It follows from the terminal
// event, which the state hash has already.
func keepError(r *stored.Run, terminal event.Event) {
	if !r.Tagged || !r.Status.HasError() {
		return
	}
	if runError, _, _, _ := projection.Terminal(terminal.Raw); stored.OrZero(runError) != (event.RunError{}) {
		r.Error = new(projection.ShortError(*runError))
	}
}

// handleRunEnd applies the consequences of a run's end to other runs, to its thread, and to the stream of changes. Its deferred
// children start, and the interrupts that it has resumed may open again. Its slot in a concurrency limit becomes free
// (passSlotOn), and the next queued run of its thread may start (passTurnOn). If it is a child, its caller may wake up.
func handleRunEnd(tx *transaction, r *stored.Run) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	t.Activity = tx.now
	if r.Status == event.StatusWaiting {
		tx.announce(event.ChangeWaiting, r)
	} else {
		tx.announce(event.ChangeEnded, r)
	}
	if err := startDeferred(tx, r); err != nil {
		return err
	}
	if err := reopenInterrupts(tx, r); err != nil {
		return err
	}
	if err := passSlotOn(tx, r); err != nil {
		return err
	}
	// The host has ended the run as cancelled without a request. So no cancel has reached the children yet.
	if r.Status == event.StatusCancelled && !r.CancelRequested {
		if err := cancelChildren(tx, r, event.DefaultCancelWithinMs); err != nil {
			return err
		}
	}
	if err := passTurnOn(tx, r.Thread); err != nil {
		return err
	}
	// No agent has seen a skipped run, so it gives no result to a caller.
	// But its end changes the thread's queue, and another run of the thread can be waiting for a message from that queue.
	if r.Dispatch.QueuedOrSkipped() {
		return queueChanged(tx, r.Thread)
	}
	return wakeCallers(tx, r)
}
