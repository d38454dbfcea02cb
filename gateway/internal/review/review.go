package review

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
)

// Reader is the part of a node's own state that compares answers with the history of their thread.
type Reader interface {
	// ReviewAnswers returns an *event.InterruptNotPending if another run has replaced an answered interrupt or its call.
	// It reads events only within admit.
	ReviewAnswers(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event,
		admit func(fold func(context.Context) error) error) (event.Review, error)
	// PrecedesApproval reports whether the approval of a call waits behind an open run.
	PrecedesApproval(thread event.ThreadID, run event.RunID) (bool, error)
	// ReviewSnapshots returns an *event.InvalidEvent if a MESSAGES_SNAPSHOT changes such a call.
	ReviewSnapshots(ctx context.Context, thread event.ThreadID, run event.RunID, events []event.Event) error
}

// Proposer reviews the answers and snapshots of a command, and then hands it to Next.
type Proposer struct {
	Next   replica.Proposer
	Reader Reader
	State  *replica.State
	Folds  *flow.Folds
}

// Propose implements [replica.Proposer]. It reviews cmd again if a run of the thread has ended meanwhile.
func (p *Proposer) Propose(ctx context.Context, cmd event.Command) (event.Result, error) {
	if err := p.reviewSnapshots(ctx, cmd); err != nil {
		return event.Result{}, err
	}
	if _, err := p.review(ctx, cmd); err != nil {
		return event.Result{}, err
	}
	for {
		res, err := p.Next.Propose(ctx, cmd)
		if err != nil || !errors.Is(res.Refusal, event.ErrStaleVerdict) {
			return res, err
		}
		switch noted, err := p.review(ctx, cmd); {
		case err != nil:
			return event.Result{}, err
		case !noted:
			return res, nil
		}
	}
}

// review checks the answers of a command, and notes the review in its event. noted is false if the command has not changed.
func (p *Proposer) review(ctx context.Context, cmd event.Command) (noted bool, err error) {
	run, thread, started := answersOf(cmd)
	if started == nil {
		return false, nil
	}
	if err := p.State.Freshen(ctx); err != nil {
		return false, err
	}
	if thread == "" {
		head, err := p.State.Runs.RunHead(ctx, run)
		if err != nil && !errors.Is(err, event.ErrRunNotFound) {
			return false, err
		}
		thread = cmp.Or(head.ThreadID, started.Header.ThreadID, event.ThreadID(run))
	}
	admit := func(fold func(context.Context) error) error {
		free, err := p.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) { return nil, fold(ctx) })
		if err == nil {
			free()
		}
		return err
	}
	review, err := p.Reader.ReviewAnswers(ctx, thread, run, started, admit)
	if err != nil {
		return false, err
	}
	if p.State.Runs.Roster().Level < event.LevelConversations || review == started.Header.Dialogue.Review {
		return false, nil
	}
	started.Header.Dialogue.Review = review
	return true, nil
}

// Needed reports whether an append must go through [Proposer.Propose]. If that is unknown, Propose reports the cause.
func (p *Proposer) Needed(ctx context.Context, a *event.Append) bool {
	thread, err := p.threadAtRisk(ctx, a.Run, a.Events)
	return err != nil || thread != "" || firstToReview(a.Events) != nil
}

// answersOf returns the event of a command whose answers need a review, or nil. thread is empty for an append, whose run may exist.
func answersOf(cmd event.Command) (run event.RunID, thread event.ThreadID, started *event.Event) {
	switch c := cmd.(type) {
	case *event.Conditional:
		return answersOf(c.Command)
	case *event.Append:
		return c.Run, "", firstToReview(c.Events)
	case *event.AppendRunStream:
		return c.Run, "", firstToReview(c.Messages.Events)
	case *event.OpenRunStream:
		if started = firstToReview(c.Messages.Events); started != nil {
			return c.Run, cmp.Or(c.Thread, c.Messages.Events[0].Header.ThreadID, event.ThreadID(c.Run)), started
		}
	case event.CreateRun:
		if c.Started != nil && needsReview(c.Started) {
			return c.Run, c.Thread, c.Started
		}
	}
	return "", "", nil
}

func firstToReview(events []event.Event) *event.Event {
	for i := range events {
		if needsReview(&events[i]) {
			return &events[i]
		}
	}
	return nil
}

// needsReview reports whether an event lets a host act, or names the run that asked. Other answers fit any call.
func needsReview(e *event.Event) bool {
	if d := e.Header.Dialogue; d == nil || len(d.Answers) == 0 {
		return false
	}
	for _, decision := range event.DecisionsOf(e.Raw) {
		if decision.Permits || decision.AskedBy != "" {
			return true
		}
	}
	return false
}
