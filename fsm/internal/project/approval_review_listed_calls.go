package project

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A person approves a tool call, but the run with that approval is queued behind an older open run of the thread. The older run
// could now send a snapshot of its messages in which the call has other arguments. The approval would then let a call run that
// nobody has seen. So a node checks ("reviews") each event that lists tool calls before it proposes the event.
// approval_review.go has the review of the approval itself.

// PrecedesApproval reports whether run is open, and a newer open run of its thread has approved a tool call. The events of run
// then need a review. It reads no event.
func (rd *ProjectionReader) PrecedesApproval(thread event.ThreadID, run event.RunID) (bool, error) {
	_, approved, err := approvalsBehind(rd.state, thread, run)
	return len(approved) > 0, rd.state.StopIfDamaged(err)
}

// ReviewCallLists checks the next events of a run. The error is an [*event.InvalidEvent] if one of them lists tool calls
// (see [event.ListsCalls]), and changes a call whose approval waits behind that run. Apply cannot tell such an event from
// one that only repeats the call. The result is the version of the thread that was checked: see [approvalsBehind].
func (rd *ProjectionReader) ReviewCallLists(ctx context.Context, thread event.ThreadID, run event.RunID, events []event.Event) (event.Review, error) {
	for tries := 0; ; tries++ {
		review, approved, err := approvalsBehind(rd.state, thread, run)
		if err == nil && len(approved) > 0 {
			err = rd.reviewListsOnce(ctx, thread, run, approved, events)
		}
		// If a run was deleted or a flush ended during the read, the review begins again.
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return review, rd.state.StopIfDamaged(err)
		}
	}
}

// approvedCalls has the interrupts whose calls are approved, by the runs that raised them.
type approvedCalls map[stored.StreamID][]*stored.Interrupt

func (rd *ProjectionReader) reviewListsOnce(ctx context.Context, thread event.ThreadID, run event.RunID, approved approvedCalls, events []event.Event) error {
	all, err := rd.readThread(ctx, thread)
	if err != nil {
		return err
	}
	defer closeAll(all)
	// The history leaves out the runs that are queued or were skipped, but always keeps the run under review. Cut it off after
	// that run. If the thread does not have the run, IndexFunc returns -1, and nothing is kept.
	runs := runsInHistory(all, run)
	runs = runs[:1+slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.ID == run })]
	if len(runs) == 0 {
		return nil
	}
	for interrupted, interrupts := range approved { // in any order
		at := slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.SID == interrupted })
		// The interrupted run is not in this history if a later run has raised an interrupt with the same id. Then take the
		// call as it is at the end of the history, and compare the new events with that.
		if at < 0 {
			at = len(runs) - 1
		}
		if err := rd.checkListedCalls(ctx, runs, at, interrupts, events); err != nil {
			return err
		}
	}
	return nil
}

// approvalsBehind returns the calls that the open runs after run have approved. It also returns the thread's current version,
// by which Apply checks that the review is not outdated. If run is not open, or no open run follows it, there is nothing to
// review, and the version is 0.
func approvalsBehind(s *state.State, thread event.ThreadID, run event.RunID) (event.Review, approvedCalls, error) {
	t, err := read.NewThreadSnapshot(s, thread)
	if err != nil {
		return 0, nil, err
	}
	defer t.Close()
	behind := t.OpenAfter(run)
	if len(behind) == 0 {
		return 0, nil, nil
	}
	interrupts, err := t.AllInterrupts()
	if err != nil {
		return 0, nil, err
	}
	approved := make(approvedCalls)
	for _, i := range interrupts {
		// The interrupt is about a tool call, and the run with its approval is one of those behind.
		if i.Call != "" && slices.ContainsFunc(behind, func(o *stored.OpenRun) bool { return o.SID == i.ApprovedBy }) {
			approved[i.AskedBy] = append(approved[i.AskedBy], i)
		}
	}
	return t.CallsReview(), approved, nil
}

// checkListedCalls computes the transcript of runs, and adds those events to it that list calls. It fails if that replaces the
// call of one of the interrupts, which runs[interrupted] has raised.
func (rd *ProjectionReader) checkListedCalls(ctx context.Context, runs []*state.RunRead, interrupted int, interrupts []*stored.Interrupt, events []event.Event) error {
	tail := runs[len(runs)-1].Run.Tail
	// Wait until the node has the memory for this transcript.
	if err := reserveFold(ctx, projection.KindTranscript, tail, runs...); err != nil {
		return err
	}
	transcript, err := rd.foldRuns(ctx, runs[:interrupted+1], projection.KindTranscript, runs[interrupted].Run.Tail)
	if err != nil {
		return err
	}
	// A watch remembers its call as it is now, and notices if later events replace it.
	watches := make([]*projection.CallWatch, len(interrupts))
	for n, i := range interrupts {
		watches[n] = projection.WatchCall(transcript, i.Call)
	}
	for _, s := range runs[interrupted+1:] {
		if _, err := continueTranscript(ctx, transcript, s); err != nil {
			return err
		}
	}
	// Replaced reports the changes since its last call. Only the new events are under review, because the review of the
	// approval has accepted the changes so far. So this call only resets each watch.
	for _, watch := range watches {
		watch.Replaced()
	}
	for n := range events {
		if !event.ListsCalls(&events[n]) {
			continue
		}
		raw := events[n].Raw
		// A writer can send an event inside a numbered record. The transcript needs the bare event.
		if _, bare, ok := event.Unwrap(raw); ok {
			raw = bare
		}
		transcript.Apply(event.Record{Offset: tail + event.Offset(n), Raw: raw})
		if at := slices.IndexFunc(watches, (*projection.CallWatch).Replaced); at >= 0 {
			const reason = "another open run has the answer to interrupt %q, so these messages may not change its call"
			return &event.InvalidEvent{Index: n, Reason: fmt.Sprintf(reason, interrupts[at].ID)}
		}
	}
	return nil
}
