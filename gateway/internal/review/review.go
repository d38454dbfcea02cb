package review

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
)

// A run can end with an interrupt that asks a person to approve a tool call. The person's decision arrives in the RUN_STARTED of
// a later run, which this file calls started. Meanwhile, another run can have changed the call. A review checks that this has not
// happened. It goes both ways:
//
//   - A decision is checked against the runs since its interrupt (reviewDecisions).
//   - An event that lists whole calls, such as a MESSAGES_SNAPSHOT, is checked against the approvals that wait in later runs
//     (reviewCallLists, in approved_call_changes.go).

// Reader is the part of a node's own state that compares decisions with the history of their thread.
type Reader interface {
	// ReviewDecisions returns an *event.InterruptNotPending if another run has replaced a decided interrupt or its call.
	// It reads events only inside a function that it passes to admit, which applies the node's memory budget.
	ReviewDecisions(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event,
		admit func(ctx context.Context, fold func(context.Context) error) error) (event.Review, error)
	// PrecedesApproval reports whether a later run of the thread has the approval of a call, and waits behind this open run.
	PrecedesApproval(thread event.ThreadID, run event.RunID) (bool, error)
	// ReviewCallLists returns an *event.InvalidEvent if the messages of an event change a call with such an approval.
	ReviewCallLists(ctx context.Context, thread event.ThreadID, run event.RunID, events []event.Event) (event.Review, error)
}

// Proposer reviews the decisions and the listed calls of a command, and then hands it to Next.
//
// An approval must apply only to the tool call that the person has seen. Checking that needs transcripts, which Apply cannot
// read. So the check is optimistic: the node does it here, and stamps the event with the version of the thread that it has
// seen. Apply only verifies that this version is still current.
type Proposer struct {
	Next   replica.Proposer
	Reader Reader
	State  *replica.State
	Folds  *flow.Folds
}

// maxReviews ends the reviews of a command in a thread that changes all the time. The client then sends it again.
const maxReviews = 16

// Propose implements [replica.Proposer]. It reviews cmd again if Apply finds a review outdated or missing.
func (p *Proposer) Propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	for range maxReviews {
		if err := p.reviewDecisions(ctx, cmd); err != nil {
			return command.Result{}, err
		}
		if err := p.reviewCallLists(ctx, cmd); err != nil {
			return command.Result{}, err
		}
		res, err := p.Next.Propose(ctx, cmd)
		if err != nil || !errors.Is(res.Refusal, event.ErrStaleReview) {
			return res, err
		}
		// Apply has rejected the review. Before the next one, wait until this node has all committed entries.
		if err := p.State.Freshen(ctx); err != nil {
			return command.Result{}, err
		}
	}
	return command.Result{Refusal: &event.StaleReview{}}, nil
}

// reviewDecisions checks the decisions of a command, and records the review in their event.
func (p *Proposer) reviewDecisions(ctx context.Context, cmd command.Command) error {
	run, thread, started := decisionsOf(cmd)
	if started == nil {
		return nil
	}
	if err := p.State.Freshen(ctx); err != nil {
		return err
	}
	// An append names no thread. Take that of its run. If the append creates the run, the thread is in the event, or else has
	// the run's id.
	if thread == "" {
		head, err := p.State.Runs.RunHead(ctx, run)
		if err != nil && !errors.Is(err, event.ErrRunNotFound) {
			return err
		}
		thread = cmp.Or(head.ThreadID, started.Header.ThreadID, event.ThreadID(run))
	}
	review, err := p.Reader.ReviewDecisions(ctx, thread, run, started, p.admit)
	if err == nil {
		started.Header.Dialogue.Review = review
	}
	return err
}

// admit calls fold, a function that reads events, within the node's memory budget for such reads: see [flow.Folds].
func (p *Proposer) admit(ctx context.Context, fold func(context.Context) error) error {
	// BuildResponse builds a response, and reserves its size until free is called. Here there is no response.
	free, err := p.Folds.BuildResponse(ctx, func(ctx context.Context) ([]byte, error) { return nil, fold(ctx) })
	if err == nil {
		free()
	}
	return err
}

// Needed reports whether an append must go through [Proposer.Propose]. That is so if it has a decision to review, or if it lists
// calls while an approval waits behind its run (threadAtRisk). If that is unknown, Propose reports the cause.
func (p *Proposer) Needed(ctx context.Context, a *command.Append) bool {
	thread, err := p.threadAtRisk(ctx, a.Run, a.Events)
	return err != nil || thread != "" || firstToReview(a.Events) != nil
}

// decisionsOf returns the event of a command whose decisions need a review, or nil. thread is empty for an append, whose run may exist.
func decisionsOf(cmd command.Command) (run event.RunID, thread event.ThreadID, started *event.Event) {
	switch c := cmd.(type) {
	case *command.Conditional:
		return decisionsOf(c.Command)
	case *command.Append:
		return c.Run, "", firstToReview(c.Events)
	case *command.AppendRunStream:
		return c.Run, "", firstToReview(c.Messages.Events)
	case *command.OpenRunStream:
		if started = firstToReview(c.Messages.Events); started != nil {
			return c.Run, cmp.Or(c.Thread, c.Messages.Events[0].Header.ThreadID, event.ThreadID(c.Run)), started
		}
	case command.CreateRun:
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

// needsReview reports whether an event has a decision that lets a host act, or that says what its sender has seen. Other
// decisions, such as a plain no, fit any call.
func needsReview(e *event.Event) bool {
	// Decisions are those that the event brings.
	if d := e.Header.Dialogue; d == nil || len(d.Decisions) == 0 {
		return false
	}
	for _, decision := range interrupts.DecisionsOf(e.Raw) {
		if decision.Permits || decision.AskedBy != "" || decision.Seen != nil {
			return true
		}
	}
	return false
}
