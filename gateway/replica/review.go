package replica

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
)

// AnswerReader is the part of a node's own state that compares answers with the history of their thread.
type AnswerReader interface {
	// ReviewAnswers returns an *event.InterruptNotPending if another run has replaced an answered interrupt or its call.
	ReviewAnswers(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event) (event.Review, error)
}

// Reviewer checks the answers to interrupts before they are proposed. See [event.Review].
type Reviewer struct {
	Reader AnswerReader
	State  *State
	Folds  *flow.Folds
}

// Review checks the answers of a command, and notes the review in its event. noted is false if the command has not changed.
// A nil Reviewer accepts every command.
func (r *Reviewer) Review(ctx context.Context, cmd event.Command) (noted bool, err error) {
	run, thread, started := answersOf(cmd)
	if r == nil || started == nil {
		return false, nil
	}
	if err := r.State.Freshen(ctx); err != nil {
		return false, err
	}
	if thread == "" {
		head, err := r.State.Runs.RunHead(ctx, run)
		if err != nil && !errors.Is(err, event.ErrRunNotFound) {
			return false, err
		}
		thread = cmp.Or(head.ThreadID, started.Header.ThreadID, event.ThreadID(run))
	}
	var review event.Review
	free, err := r.Folds.Answer(ctx, func(ctx context.Context) (_ []byte, err error) {
		review, err = r.Reader.ReviewAnswers(ctx, thread, run, started)
		return nil, err
	})
	if err != nil {
		return false, err
	}
	free()
	if r.State.Runs.Roster().Level < event.LevelConversations || review == started.Header.Dialogue.Review {
		return false, nil
	}
	started.Header.Dialogue.Review = review
	return true, nil
}

// answersOf returns the event with which a command answers interrupts, or nil. thread is empty for an append, whose run may exist.
func answersOf(cmd event.Command) (run event.RunID, thread event.ThreadID, started *event.Event) {
	switch c := cmd.(type) {
	case *event.Append:
		return c.Run, "", firstWithAnswers(c.Events)
	case *event.AppendRunStream:
		return c.Run, "", firstWithAnswers(c.Messages.Events)
	case *event.OpenRunStream:
		if started = firstWithAnswers(c.Messages.Events); started != nil {
			return c.Run, cmp.Or(c.Thread, c.Messages.Events[0].Header.ThreadID, event.ThreadID(c.Run)), started
		}
	case event.CreateRun:
		if c.Started != nil && hasAnswers(c.Started) {
			return c.Run, c.Thread, c.Started
		}
	}
	return "", "", nil
}

func firstWithAnswers(events []event.Event) *event.Event {
	for i := range events {
		if hasAnswers(&events[i]) {
			return &events[i]
		}
	}
	return nil
}

func hasAnswers(e *event.Event) bool {
	return e.Header.Dialogue != nil && len(e.Header.Dialogue.Answers) > 0
}

// proposeReviewed proposes sent, which contains cmd. It reviews cmd again if a run of the thread has ended meanwhile.
func (l Log) proposeReviewed(ctx context.Context, cmd, sent event.Command) (event.Result, error) {
	if _, err := l.Reviewer.Review(ctx, cmd); err != nil {
		return event.Result{}, err
	}
	for {
		res, err := l.Proposer.Propose(ctx, sent)
		if err != nil || !errors.Is(res.Refusal, event.ErrStaleVerdict) {
			return res, err
		}
		switch noted, err := l.Reviewer.Review(ctx, cmd); {
		case err != nil:
			return event.Result{}, err
		case !noted:
			return res, nil
		}
	}
}
