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

// PrecedesApproval reports whether the approval of a call waits behind an open run. It reads no event.
func (rd *ProjectionReader) PrecedesApproval(thread event.ThreadID, run event.RunID) (bool, error) {
	approved, err := approvalsBehind(rd.state, thread, run)
	return len(approved) > 0, rd.state.NoteDamage(err)
}

// ReviewSnapshots checks the next events of a run. The error is an [*event.InvalidEvent] if a MESSAGES_SNAPSHOT changes a call
// whose approval waits behind that run. Apply cannot tell such a snapshot from one that only repeats the call.
func (rd *ProjectionReader) ReviewSnapshots(ctx context.Context, thread event.ThreadID, run event.RunID, events []event.Event) error {
	for tries := 0; ; tries++ {
		err := rd.reviewSnapshotsOnce(ctx, thread, run, events)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return rd.state.NoteDamage(err)
		}
	}
}

func (rd *ProjectionReader) reviewSnapshotsOnce(ctx context.Context, thread event.ThreadID, run event.RunID, events []event.Event) error {
	approved, err := approvalsBehind(rd.state, thread, run)
	if err != nil || len(approved) == 0 {
		return err
	}
	all, err := rd.readThread(ctx, thread)
	if err != nil {
		return err
	}
	defer closeAll(all)
	runs := heard(all, run)
	runs = runs[:1+slices.IndexFunc(runs, func(s *state.RunRead) bool { return s.Run.ID == run })]
	for at, asker := range runs {
		if interrupts := approved[asker.Run.SID]; interrupts != nil {
			if err := rd.trySnapshots(ctx, runs, at, interrupts, events); err != nil {
				return err
			}
		}
	}
	return nil
}

// approvalsBehind returns the interrupts whose calls the open runs after an open run have approved, by the runs that asked.
func approvalsBehind(s *state.State, thread event.ThreadID, run event.RunID) (map[stored.StreamID][]*stored.Interrupt, error) {
	t, err := read.NewThreadMoment(s, thread)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	behind := t.OpenAfter(run)
	if len(behind) == 0 {
		return nil, nil
	}
	interrupts, err := t.AllInterrupts()
	if err != nil {
		return nil, err
	}
	approved := make(map[stored.StreamID][]*stored.Interrupt)
	for _, i := range interrupts {
		if i.Call != "" && slices.ContainsFunc(behind, func(o *stored.OpenRun) bool { return o.SID == i.ApprovedBy }) {
			approved[i.AskedBy] = append(approved[i.AskedBy], i)
		}
	}
	return approved, nil
}

// trySnapshots adds the snapshots among events to the transcript of runs, and watches the calls about which runs[asker] has asked.
func (rd *ProjectionReader) trySnapshots(ctx context.Context, runs []*state.RunRead, asker int, interrupts []*stored.Interrupt, events []event.Event) error {
	tail := runs[len(runs)-1].Run.Tail
	if err := reserveFold(ctx, projection.KindTranscript, tail, runs...); err != nil {
		return err
	}
	transcript, err := rd.foldRuns(ctx, runs[:asker+1], projection.KindTranscript, runs[asker].Run.Tail)
	if err != nil {
		return err
	}
	watches := make([]*projection.CallWatch, len(interrupts))
	for n, i := range interrupts {
		watches[n] = projection.WatchCall(transcript, i.Call)
	}
	for _, s := range runs[asker+1:] {
		if _, err := continueTranscript(ctx, transcript, s); err != nil {
			return err
		}
	}
	for _, watch := range watches {
		watch.Replaced() // the review of the approval has accepted the changes so far
	}
	for n := range events {
		if events[n].Header.Type != event.TypeMessagesSnapshot {
			continue
		}
		transcript.Apply(event.Record{Offset: tail + event.Offset(n), Raw: events[n].Raw})
		if at := slices.IndexFunc(watches, (*projection.CallWatch).Replaced); at >= 0 {
			const reason = "another open run has the answer to interrupt %q, so a snapshot may not change its call"
			return &event.InvalidEvent{Index: n, Reason: fmt.Sprintf(reason, interrupts[at].ID)}
		}
	}
	return nil
}
