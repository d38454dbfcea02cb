package rules

import (
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A user can send messages while an agent is still working. Each becomes a run that is queued in the thread. The queued runs behind
// an open run are its inbox, and the open run can take their messages instead of leaving them for later turns.
//
// It takes them with an ordinary append, which has the messages and an [event.TakeRecord]. The same command ends the queued run. So a
// message is either taken or becomes the next turn, and never both.

// takeInbox ends the queued runs whose messages r takes with these events. It must be the last check of an append, because it changes
// the state.
func takeInbox(tx *transaction, r *stored.Run, events []event.Event) (event.Refusal, error) {
	taken, refusal, err := checkTakes(tx, r, events)
	if refusal != nil || err != nil {
		return refusal, err
	}
	return nil, endTaken(tx, r, taken)
}

// checkTakes returns the queued runs whose messages the events take. It refuses the events unless they take the oldest runs of the
// inbox, in order.
func checkTakes(tx *transaction, r *stored.Run, events []event.Event) (taken []*stored.Run, refusal event.Refusal, err error) {
	for i := range events {
		n, ok := event.Takes(&events[i])
		if !ok || tx.level < command.LevelClaims {
			continue
		}
		// n is the position in the thread of the run that this event takes. It must be the oldest run of the inbox that the
		// earlier events of this append have not taken.
		inbox := tx.state.OpenRuns.Inbox(r.SID, tx.now)
		if len(inbox) <= len(taken) || inbox[len(taken)].Ordinal != n {
			return nil, &event.InvalidEvent{Index: i, Reason: "the inbox has changed, so it must be read again"}, nil
		}
		queued, err := tx.state.RunOf(inbox[len(taken)].SID)
		if err != nil {
			return nil, nil, err
		}
		taken = append(taken, queued)
	}
	return taken, nil, nil
}

// endTaken ends the queued runs whose messages r takes. They complete without a host. Each is marked as skipped, and records r
// as its taker. NewestInterrupted decides which interrupts are cancelled when a queued run gets its turn, so it is not needed any more.
func endTaken(tx *transaction, r *stored.Run, taken []*stored.Run) error {
	for _, queued := range taken {
		queued = writableRun(tx, queued)
		queued.ChangeDispatch(func(d *command.Dispatch) {
			d.Turn, d.NewestInterrupted, d.TakenBy = command.TurnSkipped, stored.StreamID{}, r.ID
		})
		// MaxUint64 puts no limit on the size of the events that end the run.
		if _, err := endByCluster(tx, queued, event.StatusCompleted, math.MaxUint64); err != nil {
			return err
		}
	}
	return nil
}

// queueChanged wakes the runs of a thread that wait for a message, and have one now.
func queueChanged(tx *transaction, thread event.ThreadID) error {
	return wakeInThread(tx, thread, func(o *stored.OpenRun) command.Await { return afterInbox(tx, o.SID, o.Await()) })
}

// afterInbox returns what a run still waits for, given its current inbox. If a message is there, the wait is over. A queued run with
// a start time enters the inbox at that time, but no command marks that moment. So the wait gets that time as its deadline.
func afterInbox(tx *transaction, sid stored.StreamID, await command.Await) command.Await {
	if !await.Message {
		return await
	}
	switch opens, ok := tx.state.OpenRuns.InboxOpens(sid); {
	case !ok:
		// No queued run will enter the inbox.
	case opens <= tx.now:
		// A message is there, so nothing is left to wait for.
		return command.Await{}
	case await.Until == 0 || opens < await.Until:
		// A message will be there before the present deadline, or the wait has no deadline.
		await.Until = opens
	}
	return await
}
