package acphost

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// Before a coding agent runs a tool, it can ask for permission. Say it wants to run "rm x" and "rm y" during run r1:
//
//  1. It sends session/request_permission twice. Both requests wait in the session's queue.
//  2. The first one ends r1 with the interrupt "r1-ask-1". Only one interrupt is open at a time.
//  3. A client's decision creates the next run, and the agent gets its response (permission_decision.go).
//  4. The second request ends that run with another interrupt.
//
// For the agent, all these runs are one turn: its work on one prompt. This file has the steps 1, 2 and 4.

// permissionRequest is a request of the agent that waits for a decision.
type permissionRequest struct {
	params   json.RawMessage
	response chan json.RawMessage
	stored   chan struct{} // closed when the run that it ended is in the log
	id       string        // of its interrupt; empty while it is in the queue
}

// respond gives the agent its response. Only the first one counts.
func (request *permissionRequest) respond(response json.RawMessage) {
	select {
	case request.response <- response:
	default:
	}
}

// requestPermission queues a request of the agent, and raises its interrupt if that is possible now. The returned function waits
// for the response.
func (h *Host) requestPermission(s *session, params json.RawMessage) func(context.Context) json.RawMessage {
	request := &permissionRequest{params: params, response: make(chan json.RawMessage, 1), stored: make(chan struct{})}
	s.mu.Lock()
	// While the host restores the session in the agent, no user's turn is running, so nobody could decide.
	if s.loading != nil {
		request.respond(translation.CancelledResponse)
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
	// Without a turn, no run could end with the interrupt. The task that records the agent's messages between prompts begins one.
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
		return translation.CancelledResponse
	}
}

// raiseInterrupt ends the open run with an interrupt for the first queued request, if there is one. The caller holds t.mu.
func (t *turn) raiseInterrupt() {
	if t.stopped { // the agent was asked to end the turn
		t.cancelQueuedRequests()
		return
	}
	takesMoreRuns := !t.agentFinished && !t.closed
	if !takesMoreRuns || t.openRequest != nil {
		return
	}
	request, run, others := t.session.nextPermissionRequest()
	if request == nil {
		return
	}
	request.id, t.openRequest = interruptID(run.id(), run.handle.Epoch()), request
	// The scribe translates ACP to AG-UI events. Its Ask returns those that end the run with the interrupt.
	run.writeLast(func(scribe *translation.Scribe) []event.Event {
		// First write the tool calls that the requests are about, also those of the queued ones, so that the user sees them all.
		out := scribe.Announce(request.params)
		for _, other := range others {
			out = append(out, scribe.Announce(other.params)...)
		}
		return append(out, scribe.RaiseInterrupt(run.thread(), request.id, request.params)...)
	})
	t.host.spawn(func() {
		defer close(request.stored)
		// close waits until all events are written. After an error no decision will come here, so giveUp stops the agent's work.
		if run.close() != nil { // the run no longer belongs to this host
			t.giveUp()
		}
	})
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

// cancelPermissionRequests responds with "cancelled" to all requests of a stopped turn, as ACP demands. The caller holds t.mu.
func (t *turn) cancelPermissionRequests() {
	if t.openRequest != nil {
		t.openRequest.respond(translation.CancelledResponse)
	}
	t.cancelQueuedRequests()
}

// cancelQueuedRequests responds with "cancelled" to the queued requests. It first writes the tool call of each one to the run.
func (t *turn) cancelQueuedRequests() {
	for _, request := range t.session.removePermissionRequests(func(*permissionRequest) bool { return true }) {
		t.run.write(func(scribe *translation.Scribe) []event.Event { return scribe.Announce(request.params) })
		request.respond(translation.CancelledResponse)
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
