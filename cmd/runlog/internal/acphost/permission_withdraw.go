package acphost

import (
	"errors"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// A turn is the agent's work on one prompt. If the agent requests a permission, the turn ends its run with an interrupt, and
// waits for a decision, which begins the turn's next run (permission_request.go). This file ends that wait if the decision is
// no longer needed, because the agent has gone on, or if it will never come, because the session continues in another turn.

// cancelInterrupt resumes an open interrupt with "cancelled", because the agent no longer waits for it.
func (t *turn) cancelInterrupt(request *permissionRequest) {
	t.mu.Lock()
	open := t.openRequest == request && !t.closed
	t.mu.Unlock()
	if !open {
		return
	}
	// The interrupt can be resumed only when the run that has raised it is in the log.
	select {
	case <-request.stored:
	case <-t.ctx.Done():
		return
	}
	if err := t.host.resumeInterrupt(t.ctx, request.id, "cancelled", nil); err != nil && t.ctx.Err() == nil {
		t.host.log.Warn("an interrupt cannot be withdrawn", "interrupt", request.id, "error", err)
	}
}

// withdrawInterrupt is called if the agent finishes its turn while the turn has no open run. It returns a run to which the end
// of the turn can be written. err is the error of the agent's response.
//
// Usually an interrupt is open then. withdrawInterrupt cancels it, which creates a resuming run, and waits until this turn has
// got that run. It returns nil if there will be no such run. That is so if the turn was left to another host, or if this host stops.
// It is also so if the agent's process has ended: the interrupt then stays open, and the next process gets the decision.
func (t *turn) withdrawInterrupt(err error) *heldRun {
	for {
		t.mu.Lock()
		request, wasClosed := t.openRequest, t.closed // a closed turn takes no more runs
		t.agentFinished = true                        // so the turn raises no more interrupts
		// The connection to the agent has ended, although the agent was not asked to stop.
		agentDied := errors.Is(err, jsonrpc.ErrClosed) && !t.stopped
		t.closed = t.closed || agentDied || t.host.ctx.Err() != nil
		isClosed := t.closed
		run := t.session.detach() // the open run, if a decision has brought one by now
		t.mu.Unlock()
		// The turn was given up before this pass (see giveUp), so its pending updates belong to no run.
		if wasClosed {
			t.session.dropPending()
		}
		if run != nil || isClosed || request == nil {
			return run
		}
		t.cancelInterrupt(request)
		// Wait for the resuming run. If it does not come soon, another host may have got it.
		select {
		case <-t.resumed:
		case <-time.After(time.Second):
			t.giveUpIfResumedElsewhere()
		case <-t.host.ctx.Done():
		}
	}
}

// giveUpIfResumedElsewhere leaves the turn if its interrupt was resumed by a run that this host will not get: one that another host holds,
// or that has ended already.
func (t *turn) giveUpIfResumedElsewhere() {
	interrupt := t.openInterrupt()
	if interrupt == "" {
		return
	}
	state, err := readThreadState(t.ctx, t.host.cfg.Client, t.session.id)
	i := slices.IndexFunc(state.Interrupts, func(stored event.Interrupt) bool { return stored.InterruptID == interrupt })
	if err != nil || i < 0 || state.Interrupts[i].Status == event.InterruptPending {
		return
	}
	resuming, err := t.host.cfg.Client.Run(t.ctx, state.Interrupts[i].ByRunID, viewNow)
	elsewhere := resuming.Ended || resuming.Lease != nil && resuming.Lease.Holder != t.host.cfg.Name
	if err == nil && elsewhere && t.openInterrupt() == interrupt {
		t.giveUp()
	}
}

// cancelledFor reports whether the cluster has cancelled the turn's interrupt in order to start this queued run. The
// input of such a run has no decision.
func (t *turn) cancelledFor(run *heldRun) bool {
	interrupt := t.openInterrupt()
	if interrupt == "" {
		return false
	}
	state, err := readThreadState(t.ctx, t.host.cfg.Client, t.session.id)
	return err == nil && slices.ContainsFunc(state.Interrupts, func(stored event.Interrupt) bool {
		return stored.InterruptID == interrupt && stored.ByRunID == run.id()
	})
}

// giveUp gives up a turn whose session continues elsewhere, so that this host will never get the decision on its interrupt. It
// stops the agent's work. It also marks the session as not open, so that the agent loads it again before the next turn here.
func (t *turn) giveUp() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopLocked()
	t.closed = true
	t.session.setOpen(nil)
	t.signalResumed()
}
