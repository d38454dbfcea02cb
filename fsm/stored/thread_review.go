package stored

import (
	"github.com/runlog/runlog/event"
)

// A thread has two version numbers for optimistic checks of approvals. A node reads the number, checks the thread's tool calls, and
// sends the number with its command. Apply refuses the command if the number is outdated: see [event.Review].

// Review is the version for a decision, whose tool call must still be the one that the approver saw. It grows with all that could
// change the call: the end of a run, and each event that lists tool calls, such as a MESSAGES_SNAPSHOT. open is the number of the
// thread's open runs.
func (t *ThreadHead) Review(open int) event.Review {
	// Next counts the runs that the thread has had, and CallLists the events that list tool calls.
	ended := uint64(t.Next) - uint64(open)
	return event.Review(ended + t.CallLists)
}

// CallsReview is the version for the opposite check: an event that lists tool calls must not replace a call that was approved
// meanwhile. So this version grows with each approval.
func (t *ThreadHead) CallsReview() event.Review { return event.Review(t.Approvals) }
