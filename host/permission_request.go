package host

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
)

// Before a coding agent runs a tool, it can ask for permission with session/request_permission of the Agent Client Protocol
// (ACP). This file handles that request. It ends the open run with an interrupt. A client's decision creates the next run
// (permission_resume.go), and the agent then gets its response. For the agent, all these runs are one turn: its work on one
// prompt.
//
// Only one interrupt is open at a time (turn.openRequest). Further requests wait in the session's queue. A run's scribe
// translates the agent's messages into events.

// permissionRequest is a request of the agent that waits for a decision.
type permissionRequest struct {
	params   json.RawMessage
	response chan json.RawMessage
	stored   chan struct{} // closed when the run that it ended is in the log
	id       string        // of the interrupt: <run>-ask-<epoch>; empty until a turn raises it
}

// respond gives the agent its response. Only the first one counts.
func (request *permissionRequest) respond(response json.RawMessage) {
	select {
	case request.response <- response:
	default:
	}
}

func interruptID(run event.RunID, epoch event.Epoch) string {
	return fmt.Sprintf("%s-ask-%d", run, epoch)
}

// interruptedRun returns the run that has ended with this interrupt. It is the reverse of interruptID.
func interruptedRun(interrupt string) (event.RunID, bool) {
	i := strings.LastIndex(interrupt, "-ask-")
	if i < 0 {
		return "", false
	}
	return event.RunID(interrupt[:i]), true
}

// requestPermission queues a request of the agent. The turn raises an interrupt for it as soon as no other interrupt is
// open. The returned function waits for the response.
func (h *Host) requestPermission(s *session, params json.RawMessage) func(context.Context) json.RawMessage {
	request := &permissionRequest{params: params, response: make(chan json.RawMessage, 1), stored: make(chan struct{})}
	s.mu.Lock()
	// While the host restores the session in the agent, no user's turn is running, so nobody could decide.
	if s.loading != nil {
		request.respond(translation.CancelledAnswer)
	} else {
		s.permissionRequests = append(s.permissionRequests, request)
	}
	t, agent := s.turn, s.process
	s.mu.Unlock()
	if t != nil {
		t.mu.Lock()
		t.raiseInterrupt()
		t.mu.Unlock()
	}
	// If no turn is running, no run could end with the interrupt. The session's recorder, the task that stores what the agent
	// does between prompts, then begins a turn without a prompt (a "background turn") for the request.
	h.wakeRecorder(s)
	return func(ctx context.Context) json.RawMessage {
		select {
		case response := <-request.response:
			return response
		case <-ctx.Done():
		}
		// The agent has cancelled its request, or its process has ended. Only in the first case is the interrupt cancelled. After the
		// end of the process it stays open, and the next process gets the decision.
		s.removePermissionRequests(func(other *permissionRequest) bool { return other == request })
		if t := s.currentTurn(); t != nil && agent.Err() == nil {
			h.spawn(func() { t.cancelInterrupt(request) })
		}
		return translation.CancelledAnswer
	}
}

// removePermissionRequests removes and returns the queued requests that match.
func (s *session) removePermissionRequests(matches func(*permissionRequest) bool) (removed []*permissionRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.permissionRequests = slices.DeleteFunc(s.permissionRequests, func(request *permissionRequest) bool {
		ok := matches(request)
		if ok {
			removed = append(removed, request)
		}
		return ok
	})
	return removed
}

// nextPermissionRequest takes the first request from the queue. It also takes the open run from the session, because that
// request will end it. others are the requests that stay in the queue. Without an open run or a request, it does nothing.
func (s *session) nextPermissionRequest() (request *permissionRequest, run *heldRun, others []*permissionRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.openRun == nil || len(s.permissionRequests) == 0 {
		return nil, nil, nil
	}
	request, run = s.permissionRequests[0], s.openRun
	s.permissionRequests, s.openRun = s.permissionRequests[1:], nil
	return request, run, slices.Clone(s.permissionRequests)
}

// raiseInterrupt ends the open run with an interrupt for the first queued request. If the agent was asked to end the turn
// (stopped), it cancels the queued requests instead. It raises nothing if the agent has finished, if the turn takes no more
// runs (closed), or if an interrupt is open already. The caller holds t.mu.
func (t *turn) raiseInterrupt() {
	if t.stopped {
		t.cancelQueuedRequests()
	}
	if t.stopped || t.agentFinished || t.closed || t.openRequest != nil {
		return
	}
	request, run, others := t.session.nextPermissionRequest()
	if request == nil {
		return
	}
	request.id, t.openRequest = interruptID(run.id(), run.handle.Epoch()), request
	run.writeLast(func(scribe *translation.Scribe) []event.Event {
		// Announce writes the tool call that a request is about. The calls of the waiting requests are written too, so that the
		// user sees them. Ask then ends the run with the interrupt.
		out := scribe.Announce(request.params)
		for _, other := range others {
			out = append(out, scribe.Announce(other.params)...)
		}
		return append(out, scribe.Ask(run.thread(), request.id, request.params)...)
	})
	t.host.spawn(func() {
		defer close(request.stored)
		if run.close() != nil { // the run no longer belongs to this host
			t.giveUp()
		}
	})
}

// cancelPermissionRequests responds with "cancelled" to all requests of a stopped turn, as ACP demands. The caller holds t.mu.
func (t *turn) cancelPermissionRequests() {
	if t.openRequest != nil {
		t.openRequest.respond(translation.CancelledAnswer)
	}
	t.cancelQueuedRequests()
}

// cancelQueuedRequests responds with "cancelled" to the queued requests. It first writes the tool call of each one to the run.
func (t *turn) cancelQueuedRequests() {
	for _, request := range t.session.removePermissionRequests(func(*permissionRequest) bool { return true }) {
		t.run.write(func(scribe *translation.Scribe) []event.Event { return scribe.Announce(request.params) })
		request.respond(translation.CancelledAnswer)
	}
}

// openInterrupt returns the id of the interrupt whose decision the turn waits for, or "".
func (t *turn) openInterrupt() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.openRequest == nil || t.closed {
		return ""
	}
	return t.openRequest.id
}

// applyDecision gives the agent the decision in a run's input. The run then gets the agent's next updates. It returns
// false if this turn does not wait for that decision. If the decision is invalid, the turn is stopped, and the run ends
// with an error.
func (t *turn) applyDecision(run *heldRun) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	request := t.openRequest
	if t.closed || request == nil {
		return false
	}
	status, payload, ok := run.input.AnswerTo(request.id)
	if !ok {
		return false
	}
	// The new run continues the tool calls of the interrupted one. markHanded stores in the run that the agent is about to get
	// the decision, so that the next host knows it if this one dies. If that write fails, the agent gets nothing.
	// nativeID is the agent's own id for the session.
	run.scribe = t.run.scribe.Continue(run.id(), run.handle.Epoch())
	if run.markHanded(t.nativeID) != nil {
		run.endAfterStop()
		return true
	}
	response, err := translation.Answer(status, payload, request.params)
	// The log has this decision already, so the client cannot send a better one. An invalid decision therefore ends the turn.
	if err != nil && !t.stopped {
		t.invalidDecision = err
	}
	// run.ctx has ended if the new run was stopped meanwhile, or if this host has lost its lease.
	if err != nil || run.ctx.Err() != nil {
		t.stopLocked()
	}
	if t.stopped {
		response = translation.CancelledAnswer
	}
	t.openRequest = nil
	t.attachRun(run)
	// This writes no event. The scribe only notes whether the user has allowed or rejected the tool call.
	run.write(func(scribe *translation.Scribe) []event.Event {
		scribe.Answered(response)
		return nil
	})
	request.respond(response)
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
