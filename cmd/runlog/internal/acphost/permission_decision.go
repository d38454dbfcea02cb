package acphost

import (
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// The agent has asked for a permission, and its turn has ended a run with an interrupt (permission_request.go). A client has
// decided, which has created a new run with the decision in its input. This file gives that decision to the waiting agent.

// openInterrupt returns the id of the interrupt whose decision the turn waits for, or "".
func (t *turn) openInterrupt() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.openRequest == nil || t.closed {
		return ""
	}
	return t.openRequest.id
}

// applyDecision gives the agent the decision in a run's input, and continues the turn in that run. It returns false if this turn
// does not wait for that decision.
func (t *turn) applyDecision(run *heldRun) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	request := t.openRequest
	if t.closed || request == nil {
		return false
	}
	status, payload, ok := run.input.DecisionOn(request.id)
	if !ok {
		return false
	}
	// The scribe translates the agent's updates. It must know the tool calls of the interrupted run.
	run.scribe = t.run.scribe.Continue(run.id(), run.handle.Epoch())
	// First store that the agent is about to get the decision, so that the next host knows it if this one dies.
	if run.markHanded(t.nativeID) != nil {
		// If a cancel was requested, this ends the run as cancelled. Otherwise this host only stops writing to it.
		run.endAfterStop()
		return true
	}
	response, err := translation.PermissionResponse(status, payload, request.params)
	// The log has this decision already, so the client cannot send a better one. An invalid decision therefore ends the turn.
	if err != nil && !t.stopped {
		t.invalidDecision = err
	}
	runHasStopped := run.ctx.Err() != nil // a client has stopped it, or this host has lost its lease
	if err != nil || runHasStopped {
		// This asks the agent to end the turn, and sets t.stopped.
		t.stopLocked()
	}
	if t.stopped {
		response = translation.CancelledResponse
	}
	t.openRequest = nil
	t.attachRun(run)
	// This writes no event. The scribe only notes whether the user has allowed or rejected the tool call.
	run.write(func(scribe *translation.Scribe) []event.Event {
		scribe.Decided(response)
		return nil
	})
	request.respond(response)
	// If another permission request is queued, it ends this run with the next interrupt.
	t.raiseInterrupt()
	t.signalResumed()
	return true
}

// signalResumed wakes the goroutines that wait while the turn has no open run.
func (t *turn) signalResumed() {
	t.session.signalActivity()
	select {
	case t.resumed <- struct{}{}:
	default:
	}
}
