package stored

import (
	"math"

	"github.com/runlog/runlog/event"
)

// An open run can take the messages of the runs that are queued behind it in its thread. Those runs are its inbox.

// fitsInbox reports whether another run could take the messages of this one. A run that has a parent or resumes an interrupt
// (Resumes counts those) has a meaning only as a turn of its own.
func (h *Head) fitsInbox() bool {
	return h.Parent == "" && h.Resumes == 0 && h.Bytes <= event.MaxInboxBytes
}

// Inbox returns the queued runs whose messages the open run sid, the taker, can take at the time now, the oldest first. A run
// whose cancel is requested takes none, because the message that has cancelled it is the next turn.
func (o *OpenRuns) Inbox(sid StreamID, now event.Time) (inbox []*OpenRun) {
	taker := o.BySID[sid]
	if _, cancelled := o.cancelled[taker]; taker == nil || cancelled || taker.Queued() {
		return nil
	}
	for _, e := range taker.thread.Runs {
		// The run e has left the queue already, but now waits for the retry of a failed run before it. Its message is older than
		// all queued ones, which must not overtake it.
		if e.Await().Retry {
			return nil
		}
		// Only the runs that are queued and were created after the taker count.
		if !e.Queued() || bySID(e, taker) < 0 {
			continue
		}
		// Messages are taken in order. So the inbox ends at the first run that cannot be taken, is not due, or is for
		// another agent.
		if !e.fitsInbox || e.dispatch.StartAt > now || e.dispatch.Agent != taker.dispatch.OrZero().Agent {
			break
		}
		inbox = append(inbox, e)
	}
	return inbox
}

// InboxOpens returns from when on the inbox of an open run is not empty, if the queue stays as it is. ok is false if that
// time never comes.
func (o *OpenRuns) InboxOpens(sid StreamID) (at event.Time, ok bool) {
	inbox := o.Inbox(sid, math.MaxInt64)
	if len(inbox) == 0 {
		return 0, false
	}
	return inbox[0].dispatch.StartAt, true
}
