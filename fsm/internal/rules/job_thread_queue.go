package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the queue of a thread. A new run can wait until the older runs of its thread have ended. It is then queued
// ([command.TurnQueued]), and "gets its turn" when it is the oldest run in line. The command that ends the run before it also gives it its
// turn, so the oldest run in line is never queued.

// runsInLine returns the open runs of a thread for which a later enqueued run waits, the oldest first. A reminder for next week is
// not among them, unless it was enqueued itself.
func runsInLine(tx *transaction, thread event.ThreadID) []*stored.OpenRun {
	open := tx.state.OpenRuns.InThread(thread)
	if !slices.ContainsFunc(open, (*stored.OpenRun).WaitsOutsideQueue) || tx.level < command.LevelSafeDefaults {
		return open
	}
	return slices.DeleteFunc(slices.Clone(open), (*stored.OpenRun).WaitsOutsideQueue)
}

// checkQueue refuses a run for which the queue of its thread has no room. The option Interrupt makes room: see [interruptThread].
func checkQueue(tx *transaction, c *command.CreateRun) event.Refusal {
	if c.Enqueue && !c.Interrupt && len(tx.state.OpenRuns.Queued(c.Thread)) >= event.MaxQueuedRuns {
		return &event.QueueFull{Limit: event.MaxQueuedRuns}
	}
	return nil
}

// interruptThread cancels the open runs of a thread that are older than r. It begins with the newest, so that none of them
// gets its turn meanwhile.
func interruptThread(tx *transaction, r *stored.Run) error {
	open := tx.state.OpenRuns.InThread(r.Thread)
	for _, o := range slices.Backward(slices.Clone(open[:len(open)-1])) {
		older, err := tx.state.RunOf(o.SID)
		if err == nil && !older.Ended() {
			_, err = requestCancel(tx, older, event.DefaultCancelWithinMs)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// passTurnOn is called after a run of the thread has ended. It gives the oldest run in line its turn, if that run is queued.
//
// A retry adds a second case. Run A fails, the queued run B gets its turn, and the user retries A as run C. C goes before B,
// although it is newer. So B has had its turn, and waits again, for the end of C (Await.Retry). When C ends, B continues here.
func passTurnOn(tx *transaction, thread event.ThreadID) error {
	open := runsInLine(tx, thread)
	if len(open) == 0 || !open[0].Queued() && !awaitedRetryHasEnded(tx, open) {
		return nil
	}
	r, err := tx.state.RunOf(open[0].SID)
	if err != nil {
		return err
	}
	tx.changes.Relabel(r) // dismissInterrupts can change the agent of r, so note the old entries of the index for removal
	d := *r.Dispatch
	// Cancel the interrupts that the user could not know when they sent r's message.
	if err := dismissInterrupts(tx, r, &d); err != nil {
		return err
	}
	// Only a queued run needs NewestInterrupted. From now on r waits for its start time, if that is still ahead.
	d.Turn, d.NewestInterrupted, d.Await = command.TurnCome, stored.StreamID{}, d.AwaitStart(tx.now)
	if waitsForLaterRetry(tx, open) {
		d.Await = command.Await{Retry: true}
	}
	// Store d, and announce r if it is ready now.
	advanceDispatch(tx, writableRun(tx, r), d)
	return nil
}

// awaitedRetryHasEnded reports whether the oldest open run is such a B, and its C has ended.
func awaitedRetryHasEnded(tx *transaction, open []*stored.OpenRun) bool {
	return open[0].Await().Retry && !waitsForLaterRetry(tx, open)
}

// waitsForLaterRetry reports whether the oldest open run must wait for a retry that was created after it, and is not queued itself.
func waitsForLaterRetry(tx *transaction, open []*stored.OpenRun) bool {
	return tx.level >= command.LevelEndings && slices.ContainsFunc(open[1:], func(o *stored.OpenRun) bool { return o.Retry && !o.Queued() })
}
