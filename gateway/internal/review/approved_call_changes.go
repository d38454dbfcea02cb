package review

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
)

// Run A of a thread is open. Run B is queued behind it, and has a user's approval of a tool call. A could now change that call,
// for example with a MESSAGES_SNAPSHOT that has other arguments for it, and B would execute what the user has never seen. This
// file prevents that. It checks the events that "list calls": those that can put whole calls into a transcript
// ([interrupts.ListsCalls]).

// reviewCallLists rejects an append whose messages change a call that a later run has approved. Otherwise it stamps the events
// with the version of the thread that it has checked (an [event.Review]). Apply refuses them if that version is outdated.
func (p *Proposer) reviewCallLists(ctx context.Context, cmd command.Command) error {
	run, events := appendedBy(cmd)
	thread, err := p.threadAtRisk(ctx, run, events)
	if thread == "" {
		return err
	}
	var review event.Review
	// The review reads the thread's transcript, so admit runs it within the node's memory budget for such reads.
	err = p.admit(ctx, func(ctx context.Context) (err error) {
		review, err = p.Reader.ReviewCallLists(ctx, thread, run, events)
		return err
	})
	if err != nil {
		return err
	}
	for n := range events {
		if interrupts.ListsCalls(&events[n]) {
			events[n].Header.CallsReview = review
		}
	}
	return nil
}

// anyListsCalls reports whether any of the events lists calls.
func anyListsCalls(events []event.Event) bool {
	for n := range events {
		if interrupts.ListsCalls(&events[n]) {
			return true
		}
	}
	return false
}

// threadAtRisk returns the thread of a run if the events list calls, and a later run with an approval waits for this run.
// Otherwise it returns "". Some frameworks write a snapshot in each turn, so this check must be cheap: it waits neither for the
// leader nor for the memory budget. If it misses an approval, Apply notices that.
func (p *Proposer) threadAtRisk(ctx context.Context, run event.RunID, events []event.Event) (event.ThreadID, error) {
	if !anyListsCalls(events) {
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
func appendedBy(cmd command.Command) (event.RunID, []event.Event) {
	switch c := cmd.(type) {
	case *command.Conditional:
		return appendedBy(c.Command)
	case *command.Append:
		return c.Run, c.Events
	case *command.AppendRunStream:
		return c.Run, c.Messages.Events
	}
	return "", nil
}
