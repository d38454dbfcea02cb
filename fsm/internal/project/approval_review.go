package project

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A person approves the tool call of an interrupt. Before that decision arrives, later runs of the thread can have
// replaced the call. Only the transcript shows this, and Apply cannot compute transcripts. So a node reviews the
// decision before it proposes the resuming run.

// ReviewDecisions checks that the decisions in the RUN_STARTED of a run still mean what their sender saw. The error is an
// [*event.InterruptNotPending] if another run has replaced an interrupt or its tool call, and an [*event.InterruptOutdated] if
// the run would follow another branch. Apply finds all other flaws of a decision.
//
// Usually the interrupted run is the newest one, and no event is read. Otherwise the transcript must be computed. admit
// gets the function that does so, and calls it when the node has capacity.
func (rd *ProjectionReader) ReviewDecisions(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event,
	admit func(ctx context.Context, fold func(context.Context) error) error,
) (event.Review, error) {
	for tries := 0; ; tries++ {
		review, err := rd.reviewOnce(ctx, thread, run, started, admit)
		// The run exists and has resumed its interrupts, so this request is a retry of the one that created it. The review
		// must not reject it now, because Apply gives a retry the outcome of the first request.
		if (errors.Is(err, event.ErrInterruptNotPending) || errors.Is(err, event.ErrInterruptOutdated)) && hasResumed(rd.state, run) {
			return review, nil
		}
		// ErrThreadChanged says that the runs were not all read from the same state, because a run was deleted or a flush ended
		// meanwhile. Then the review begins again.
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return review, rd.state.StopIfDamaged(err)
		}
	}
}

// hasResumed reports whether a run exists and has started with decisions on interrupts.
func hasResumed(s *state.State, id event.RunID) bool {
	r, err := s.ReadRun(id)
	if err != nil {
		return false
	}
	defer r.Close()
	return r.Run.Resumes > 0
}

func (rd *ProjectionReader) reviewOnce(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event,
	admit func(ctx context.Context, fold func(context.Context) error) error,
) (event.Review, error) {
	review, approvals, err := doubtfulApprovals(ctx, rd.state, thread, run, started)
	if err == nil {
		err = reviewReopenings(ctx, rd.state, thread, started)
	}
	if err != nil || len(approvals) == 0 {
		return review, err
	}
	return review, admit(ctx, func(ctx context.Context) error {
		all, err := rd.readThread(ctx, thread)
		if err != nil {
			return err
		}
		defer closeAll(all)
		if err := reviewInterrupts(ctx, raisedInterrupts{rd, all}, run, started.Header.ParentRunID, approvals); err != nil {
			return err
		}
		return rd.reviewOvertakenCalls(ctx, all, approvals)
	})
}

// approval is a decision that can let a host act, with the checks that it needs.
type approval struct {
	*stored.Interrupt
	isOvertaken    bool // other runs have come after the interrupt, and may have replaced its call
	mayBeOffBranch bool // the approving run may follow another branch
	mayMeanFormer  bool // the sender may have seen an earlier interrupt with this id
	isYes          bool // the decision is a clear yes, and no other input
}

// doubtfulApprovals returns the approvals that need a look at the thread's runs. It rejects a decision that names another run than
// the one that raised its interrupt. It also returns the thread's current version, by which Apply checks that the review is not
// outdated.
func doubtfulApprovals(ctx context.Context, s *state.State, thread event.ThreadID, run event.RunID, started *event.Event) (event.Review, []approval, error) {
	t, err := read.NewThreadSnapshot(s, thread)
	if err != nil {
		return 0, nil, err
	}
	defer t.Close()
	// Find the newest run of the thread, not counting the resuming run itself. t.Each goes backwards while it gets true.
	var newest stored.StreamID
	parent := started.Header.ParentRunID
	err = t.Each(ctx, "", func(r *stored.Run) bool {
		if newest = r.SID; r.ID == run {
			parent = r.Parent
		}
		return r.ID == run
	})
	if err != nil {
		return 0, nil, err
	}
	var doubtful []approval
	decisions := interrupts.DecisionsOf(started.Raw)
	for _, resume := range started.Header.Dialogue.Decisions {
		// Of a stored interrupt, RaisingRun is the id of the run that has raised it, and RaisedBy is the stream id of that run.
		switch i, err := t.Interrupt(resume.InterruptID); {
		case err != nil:
			return 0, nil, err
		// The thread has no such interrupt. Apply deals with that.
		case i == nil:
		// The decision names one run, but the interrupt with this id now belongs to another one.
		case !decisions[i.ID].Fits(i.RaisingRun):
			return t.Review(), nil, replacedBy(i)
		case decisions[i.ID].Permits && i.Status == event.InterruptPending:
			a := approval{Interrupt: i, isOvertaken: i.RaisedBy != newest}
			a.addDoubts(decisions[i.ID], parent)
			if a.isOvertaken || a.mayBeOffBranch || a.mayMeanFormer {
				doubtful = append(doubtful, a)
			}
		}
	}
	return t.Review(), doubtful, nil
}

func (a *approval) addDoubts(decision interrupts.Decision, parent event.RunID) {
	approves, denies := projection.ReadDecision(decision.Payload)
	if denies {
		return
	}
	a.mayBeOffBranch = parent != a.RaisingRun && (parent != "" || a.isOvertaken)
	a.isYes = approves
	a.mayMeanFormer = (approves || a.Call != "") && decision.AskedBy == "" && a.FormerlyRaisedBy != stored.StreamID{}
}

func replacedBy(i *stored.Interrupt) error {
	return &event.InterruptNotPending{InterruptID: i.ID, Status: event.InterruptReplaced, ByRunID: i.RaisingRun}
}

// reviewInterrupts checks that the run with this id and parent would act on the interrupts that the approver has seen.
func reviewInterrupts(ctx context.Context, thread raisedInterrupts, id, parent event.RunID, approvals []approval) error {
	for _, a := range approvals {
		if a.mayBeOffBranch && !followsInterruptedRun(thread.runs, id, parent, a.RaisedBy) {
			return &event.InterruptOutdated{InterruptID: a.ID, AskedBy: a.RaisingRun}
		}
		if !a.mayMeanFormer {
			continue
		}
		// An agent or a tool that asks for input, such as a name and then an age, may use one id for all its questions.
		same := projection.Interrupt.HasCallOf
		if a.isYes {
			same = projection.Interrupt.Equals
		}
		if ok, err := thread.raisedOnlyThis(ctx, a.Interrupt, same); !ok {
			return cmp.Or(err, replacedBy(a.Interrupt))
		}
	}
	return nil
}

// reviewOvertakenCalls reviews the approved tool calls of each interrupted run that is not the newest one.
func (rd *ProjectionReader) reviewOvertakenCalls(ctx context.Context, all []*state.RunRead, approvals []approval) error {
	byRun := make(map[stored.StreamID][]string)
	for _, a := range approvals {
		if a.isOvertaken {
			byRun[a.RaisedBy] = append(byRun[a.RaisedBy], a.ID)
		}
	}
	// Queued runs stay, because their messages can still become a part of the resuming run's history.
	runs := slices.DeleteFunc(slices.Clone(all), func(s *state.RunRead) bool { return isSkipped(s.Run) })
	for at, interrupted := range runs {
		if interrupts := byRun[interrupted.Run.SID]; interrupts != nil {
			if err := rd.reviewCalls(ctx, runs[:at+1], runs[at+1:], interrupts); err != nil {
				return err
			}
		}
	}
	return nil
}

// reviewCalls checks that the later runs have not replaced the tool calls of the interrupts with these ids. The last run of
// history has raised them. A run that had an approval for the call may have changed it, because approvers can edit arguments.
func (rd *ProjectionReader) reviewCalls(ctx context.Context, history, later []*state.RunRead, ids []string) error {
	interrupted := history[len(history)-1]
	// The terminal event of the interrupted run says which tool call each interrupt is about. Interrupts without a call need
	// no review.
	var calls map[string]string
	err := interrupted.Each(ctx, interrupted.Run.Terminal, func(r event.Record) bool {
		calls = interrupts.CallsOfInterrupts(r.Raw)
		return false
	})
	ids = slices.DeleteFunc(ids, func(id string) bool { return calls[id] == "" })
	if err != nil || len(ids) == 0 {
		return err
	}
	// Compute the transcript as the approver saw it. Then add the later runs one by one, and watch each call. reserveFold first
	// waits until the node has the memory for that.
	runs := slices.Concat(history, later)
	if err := reserveFold(ctx, projection.KindTranscript, runs[len(runs)-1].Run.Tail, runs...); err != nil {
		return err
	}
	return rd.reviewByBothRules(ctx, history, func(transcript projection.Fold) error {
		return watchLaterRuns(ctx, transcript, later, ids, calls)
	})
}

// reviewByBothRules calls review with the transcript of runs, to which it adds later events. If a call takes the id of an open call
// of another tool, the open call stays in the transcript, but a host's result for it would go to the new call. Under the rules of
// level 17, the new call replaces it, which a review notices. So the review is then repeated with those rules.
func (rd *ProjectionReader) reviewByBothRules(ctx context.Context, runs []*state.RunRead, review func(transcript projection.Fold) error) error {
	for _, kind := range []projection.Kind{projection.KindTranscript, projection.KindLevel17Transcript} {
		transcript, err := rd.foldRuns(ctx, runs, kind, runs[len(runs)-1].Run.Tail)
		if err == nil {
			err = review(transcript)
		}
		if err != nil || !projection.DiffersFromLevel17(transcript) {
			return err
		}
	}
	return nil
}

// watchLaterRuns adds runs to a transcript, and fails if one replaces the call of an interrupt. calls has the ids of these calls.
func watchLaterRuns(ctx context.Context, transcript projection.Fold, later []*state.RunRead, interrupts []string, calls map[string]string) error {
	watches := make(map[string]*projection.CallWatch)
	for _, id := range interrupts {
		watches[id] = projection.WatchCall(transcript, calls[id])
	}
	for _, s := range later {
		decisions, err := continueTranscript(ctx, transcript, s)
		if err != nil {
			return err
		}
		for _, id := range interrupts {
			if watches[id].Replaced() && !decisions[id].Permits {
				return &event.InterruptNotPending{InterruptID: id, Status: event.InterruptReplaced, ByRunID: s.Run.ID, ToolCallID: calls[id]}
			}
		}
	}
	return nil
}

// continueTranscript adds a run to a transcript, and returns the decisions with which the run has started.
func continueTranscript(ctx context.Context, transcript projection.Fold, s *state.RunRead) (decisions map[string]interrupts.Decision, err error) {
	projection.BeginRun(transcript, s.Run.ID)
	projection.NumberRun(transcript, uint64(s.Run.Ordinal)+1)
	err = s.Each(ctx, 0, func(r event.Record) bool {
		if r.Offset == 0 && s.Run.Resumes > 0 {
			decisions = interrupts.DecisionsOf(r.Raw)
		}
		transcript.Apply(r)
		return true
	})
	return decisions, err
}
