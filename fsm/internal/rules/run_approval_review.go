package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/stored"
)

// An event can list messages with tool calls, as a snapshot does. Such a list could change a call that a person approves. Apply does
// not compare the calls. The node that proposes the list, or the approval, does that in a "review" ([event.Review]), and notes in the
// command which version of the thread it has checked. These rules let Apply notice an outdated review.

// countCallLists counts the events that have a list of messages with tool calls. The count is part of a review, so such an event makes
// the earlier reviews outdated.
func countCallLists(tx *transaction, r *stored.Run, events []event.Event) error {
	if tx.level < command.LevelConversations {
		return nil
	}
	for n := range events {
		if !interrupts.ListsMessages(&events[n]) {
			continue
		}
		// A thread without interrupts has no reviews, so it needs no count.
		if head, err := tx.state.FindThread(r.Thread); err != nil || head.Interrupts == 0 {
			return err
		}
		if interrupts.ListsCalls(&events[n]) {
			t, err := writableThread(tx, r.Thread)
			if err != nil {
				return err
			}
			t.CallLists++
			tx.effect(t.CallLists)
		}
	}
	return nil
}

// lacksReview reports whether an event lists calls that no node has compared with all of the thread's approvals. The node that
// proposes such an event notes in CallsReview how many approvals the thread had. If the number differs now, it has missed one.
func lacksReview(t *stored.ThreadHead, events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		return e.Header.CallsReview != t.CallsReview() && interrupts.ListsCalls(&e)
	})
}
