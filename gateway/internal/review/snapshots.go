package review

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
)

// reviewSnapshots rejects an append whose MESSAGES_SNAPSHOT changes a call that a later run has approved.
func (p *Proposer) reviewSnapshots(ctx context.Context, cmd event.Command) error {
	run, events := appendedBy(cmd)
	thread, err := p.threadAtRisk(ctx, run, events)
	if thread == "" {
		return err
	}
	free, err := p.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) {
		return nil, p.Reader.ReviewSnapshots(ctx, thread, run, events)
	})
	if err == nil {
		free()
	}
	return err
}

// threadAtRisk returns the thread of a run if the events have a snapshot, and an approval waits behind the run. Some frameworks
// write a snapshot in each turn, so it waits neither for the leader nor for a slot of the readers.
func (p *Proposer) threadAtRisk(ctx context.Context, run event.RunID, events []event.Event) (event.ThreadID, error) {
	if !slices.ContainsFunc(events, func(e event.Event) bool { return e.Header.Type == event.TypeMessagesSnapshot }) {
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
