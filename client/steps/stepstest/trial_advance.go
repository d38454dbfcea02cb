package stepstest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// In a crash test, nobody but the trial can replace a host that has died, or decide on an interrupt. This file does these things,
// so that the trial's runs can go on.

// replaceHost starts a new host, and frees the runs of the dead one.
func (t *trial) replaceHost(ctx context.Context) error {
	t.host.stop()
	next, err := t.startHost()
	if err != nil {
		return err
	}
	dead := t.host.holder
	t.host = next
	_, err = t.client.ReleaseAll(ctx, dead, nil)
	return err
}

// advanceRuns reports whether one of the runs is about to change. onHost has the runs on which the living host works.
func (t *trial) advanceRuns(ctx context.Context, runs []event.Run, onHost map[event.RunID]*work) (anyMoves bool, _ error) {
	for _, run := range runs {
		moves, err := t.advanceRun(ctx, run, onHost[run.RunID] != nil)
		if err != nil {
			return true, err
		}
		anyMoves = anyMoves || moves
	}
	return anyMoves, nil
}

// advanceRun gives a run what it needs from outside, and reports whether the run is about to change.
func (t *trial) advanceRun(ctx context.Context, run event.Run, isOnHost bool) (moves bool, err error) {
	switch {
	case run.Ended:
		if t.hasPendingInterrupts(run) && t.test.Answer != nil { // Answer makes the test's decisions
			return true, t.resumeInterrupts(ctx, run)
		}
		return false, nil
	case run.Lease != nil && run.Lease.State == event.LeaseStateHeld && run.Lease.Holder != t.host.holder:
		// A late claim has given the run to the dead host.
		return true, t.releaseDeadHostLease(ctx, run)
	case isOnHost:
		return run.CancelRequested, nil // the host is about to end a cancelled run
	}
	return t.getsHost(run), nil
}

// hasPendingInterrupts reports whether a run has interrupts that the test has not resumed.
func (t *trial) hasPendingInterrupts(run event.Run) bool {
	return run.PendingInterrupts != nil && *run.PendingInterrupts > 0 && !t.resumed[run.RunID]
}

// resumeInterrupts creates the run that resumes the interrupts of another.
func (t *trial) resumeInterrupts(ctx context.Context, run event.Run) error {
	t.resumed[run.RunID] = true
	var resume []map[string]any
	for q, err := range t.client.Interrupts(ctx, event.InterruptQuery{ThreadID: run.ThreadID}) {
		if err != nil {
			return err
		}
		if q.RunID == run.RunID {
			resume = append(resume, map[string]any{
				"interruptId": q.InterruptID, "status": event.InterruptResolved, "payload": t.test.Answer(q),
				"metadata": map[string]any{event.AskedByKey: q.RunID},
			})
		}
	}
	if resume == nil {
		return nil
	}
	id := event.RunID(fmt.Sprint(t.prefix, "answer-", len(t.resumed)))
	return t.createRun(ctx, client.NewRun{RunID: id, ThreadID: run.ThreadID, Agent: run.Agent}, map[string]any{"resume": resume})
}

// releaseDeadHostLease ends the lease of the dead host, as its expiry would.
func (t *trial) releaseDeadHostLease(ctx context.Context, run event.Run) error {
	err := t.client.Release(ctx, run.RunID, run.Epoch, nil)
	if errors.Is(err, event.ErrRunEnded) || errors.Is(err, event.ErrFenced) {
		return nil
	}
	return err
}

// getsHost reports whether the host will claim a run: it has its agent, and no other run holds it back.
func (t *trial) getsHost(run event.Run) bool {
	heldBack := run.Wait != nil && slices.Contains([]event.WaitReason{event.WaitThread, event.WaitCaller, event.WaitLimit}, run.Wait.For)
	return t.host.agents[run.Agent] != nil && !heldBack
}
