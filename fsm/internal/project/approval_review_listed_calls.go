package project

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// A person approves the tool call pay(10). Run B has that approval, but is queued behind the open run A. Now A sends a snapshot of
// its messages, which lists the same call as pay(1000). B would execute a call that nobody has seen. Apply cannot tell such an event
// from one that only repeats the call. So a node checks ("reviews") each event of A that lists tool calls, before it proposes it.

// PrecedesApproval reports whether run is open, and a newer open run of its thread has approved a tool call. The events of run
// then need a review. It reads no event.
func (rd *ProjectionReader) PrecedesApproval(thread event.ThreadID, run event.RunID) (bool, error) {
	_, approved, err := approvalsBehind(rd.state, thread, run)
	return len(approved) > 0, rd.state.StopIfDamaged(err)
}

// ReviewCallLists checks the next events of a run. The error is an [*event.InvalidEvent] if one of them lists tool calls
// (see [interrupts.ListsCalls]), and changes a call whose approval waits behind that run. The result is the version of the thread that
// was checked, by which Apply notices an outdated review. It is 0 if no open run waits behind an open run with that id.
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

// approvalsBehind returns the thread's version, and the calls that the open runs after run have approved.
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
		if isAboutCall := i.Call != ""; isAboutCall && slices.ContainsFunc(behind, func(o *stored.OpenRun) bool { return o.SID == i.ApprovedBy }) {
			approved[i.RaisedBy] = append(approved[i.RaisedBy], i)
		}
	}
	return t.CallsReview(), approved, nil
}

func (rd *ProjectionReader) reviewListsOnce(ctx context.Context, thread event.ThreadID, run event.RunID, approved approvedCalls, events []event.Event) error {
	all, err := rd.readThread(ctx, thread)
	if err != nil {
		return err
	}
	defer closeAll(all)
	runs := runsInHistory(all, run) // without the other runs that are queued or were skipped
	reviewed := slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.ID == run })
	if reviewed < 0 {
		return nil
	}
	runs = runs[:reviewed+1]
	for interrupted, interrupts := range approved { // in any order
		at := slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.SID == interrupted })
		// A run after A has raised an interrupt with the same id, and is stored as the interrupted run now. Then protect the call as
		// it is at the end of A.
		if at < 0 {
			at = len(runs) - 1
		}
		if err := rd.checkListedCalls(ctx, runs, at, interrupts, events); err != nil {
			return err
		}
	}
	return nil
}

// checkListedCalls computes the transcript of runs, and adds those events to it that list calls. It fails if that replaces the
// call of one of the interrupts, which runs[interrupted] has raised.
func (rd *ProjectionReader) checkListedCalls(ctx context.Context, runs []*state.RunRead, interrupted int, interrupts []*stored.Interrupt, events []event.Event) error {
	tail := runs[len(runs)-1].Run.Tail
	// Wait until the node has the memory for this transcript.
	if err := reserveFold(ctx, projection.KindTranscript, tail, runs...); err != nil {
		return err
	}
	return rd.reviewByBothRules(ctx, runs[:interrupted+1], func(transcript projection.Fold) error {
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
		// The review of the approval has accepted the changes so far. Replaced reports each change only once, so this discards them.
		for _, watch := range watches {
			watch.Replaced()
		}
		return checkNewEvents(transcript, tail, events, watches, interrupts)
	})
}

// checkNewEvents adds the events that list calls to a transcript that ends at tail. watches[i] watches the call of approved[i].
func checkNewEvents(transcript projection.Fold, tail event.Offset, events []event.Event, watches []*projection.CallWatch, approved []*stored.Interrupt) error {
	for n := range events {
		if !interrupts.ListsCalls(&events[n]) {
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
			return &event.InvalidEvent{Index: n, Reason: fmt.Sprintf(reason, approved[at].ID)}
		}
	}
	return nil
}
