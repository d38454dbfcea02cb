package review

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
)

// Some events, such as a snapshot of messages, list tool calls again. An open run could use one to change a call whose
// approval already waits in a later run of the thread. This file prevents that.

// reviewCallLists rejects an append whose messages change a call that a later run has approved. Otherwise it stamps the events
// with the version of the thread that it has checked (an [event.Review]). Apply refuses them if that version is outdated.
func (p *Proposer) reviewCallLists(ctx context.Context, cmd event.Command) error {
	run, events := appendedBy(cmd)
	thread, err := p.threadAtRisk(ctx, run, events)
	if thread == "" {
		return err
	}
	var review event.Review
	err = p.admit(ctx, func(ctx context.Context) (err error) {
		review, err = p.Reader.ReviewCallLists(ctx, thread, run, events)
		return err
	})
	if err != nil {
		return err
	}
	for n := range events {
		if event.ListsCalls(&events[n]) {
			events[n].Header.CallsReview = review
		}
	}
	return nil
}

func listCalls(events []event.Event) bool {
	for n := range events {
		if event.ListsCalls(&events[n]) {
			return true
		}
	}
	return false
}

// threadAtRisk returns the thread of a run if the events list calls, and an approval waits behind the run. Some frameworks
// write a snapshot in each turn, so this check must be cheap: it waits neither for the leader nor for a slot for folds. If
// it misses an approval, Apply notices that.
func (p *Proposer) threadAtRisk(ctx context.Context, run event.RunID, events []event.Event) (event.ThreadID, error) {
	if !listCalls(events) {
		return "", nil
	}
	head, err := p.State.Runs.RunHead(ctx, run)
	if errors.Is(err, event.ErrRunNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if precedes, err := p.Reader.PrecedesApproval(head.ThreadID, run); !precedes {
		return "", err
	}
	return head.ThreadID, nil
}

// appendedBy returns the events that a command adds to a run that may exist.
func appendedBy(cmd event.Command) (event.RunID, []event.Event) {
	switch c := cmd.(type) {
	case *event.Conditional:
		return appendedBy(c.Command)
	case *event.Append:
		return c.Run, c.Events
	case *event.AppendRunStream:
		return c.Run, c.Messages.Events
	}
	return "", nil
}
