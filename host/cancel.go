package host

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
)

// This file stops the turn of a session, and closes the interrupts that a stopped turn leaves pending.

// stopAttempts limits how often a stop reads the thread. The turn can pass from one run to the next meanwhile.
const stopAttempts = 10

// cancel ends the session's turn, on whichever host it runs. An open interrupt gets the decision "cancelled".
func (h *Host) cancel(ctx context.Context, s *session) error {
	s.gate.Lock() // so the stop hits a prompt that has just arrived, and not the next one
	defer s.gate.Unlock()
	if t := s.currentTurn(); t != nil {
		t.stop()
	}
	for range stopAttempts {
		state, err := readThreadState(ctx, h.cfg.Client, s.id)
		if err != nil {
			return err
		}
		if run := state.ActiveRun; run != nil {
			h.activeRuns.stop(run.RunID)
			_, err = h.cfg.Client.Cancel(ctx, run.RunID, "session/cancel", cancelTimeout)
			if err == nil && run.Lease != nil {
				return nil
			}
		} else if q, open := state.openInterrupt(s); open {
			err = h.resumeInterrupt(ctx, q.InterruptID, "cancelled", nil)
		} else {
			return h.closeStaleInterrupts(ctx, s, state)
		}
		if err != nil && !errors.Is(err, event.ErrRunEnded) {
			return err
		}
	}
	return nil
}

// cancelRequest ends the prompt that has this JSON-RPC id on this connection. The host cannot forward the cancel,
// because it replaces the ids of all clients with its own ids.
func (h *endpoint) cancelRequest(ctx context.Context, connection string, id json.RawMessage) error {
	joined, _ := h.connections.sessions(connection)
	for thread := range joined {
		s := h.sessions.get(thread)
		s.gate.Lock() // the prompt may just have arrived
		state, err := readThreadState(ctx, h.cfg.Client, thread)
		s.gate.Unlock()
		if err != nil {
			continue // the session may have been deleted
		}
		if last := state.last(); last.Status == event.StatusRunning || last.Status == event.StatusWaiting {
			request, err := promptRequestOf(ctx, h.cfg.Client, last.RunID)
			if err != nil {
				return err
			}
			if request != nil && request.Connection == connection && runID(thread, connection, request.ID) == runID(thread, connection, id) {
				return h.cancel(ctx, s)
			}
		}
	}
	return nil
}

// afterStop closes the interrupts of a turn that has ended as cancelled.
func (h *Host) afterStop(ctx context.Context, s *session) {
	s.gate.Lock()
	defer s.gate.Unlock()
	state, err := readThreadState(ctx, h.cfg.Client, s.id)
	if err == nil {
		err = h.closeStaleInterrupts(ctx, s, state)
	}
	if err != nil && ctx.Err() == nil {
		h.log.Warn("the interrupt of a stopped turn is still pending; a decision will have no effect", "session", s.id, "error", err)
	}
}

// closeStaleInterrupts closes the pending interrupts of turns that have ended. They exist because the cluster makes an
// interrupt pending again when the run that resumes it does not succeed. The caller holds s.gate.
func (h *Host) closeStaleInterrupts(ctx context.Context, s *session, state threadState) error {
	open, _ := state.openInterrupt(s)
	parent := state.newest()
	for _, q := range state.pending() {
		if q.InterruptID == open.InterruptID {
			continue
		}
		id := hashedRun(s.id, "closed-", q.InterruptID)
		input, results, stopped, err := closingContent(ctx, h.cfg.Client, s.id, id, q)
		if err == nil {
			err = writeWhole(ctx, h.cfg.Client, id, translation.WholeRun(s.id, id, parent, input, false, results...))
		}
		if errors.Is(err, event.ErrInterruptNotPending) {
			continue // a client has decided meanwhile, and that run will end as cancelled
		}
		// Only a run that succeeds can close an interrupt. But readers of the newest run must still see the stop, so a
		// cancelled run follows.
		if parent = id; err == nil && stopped != "" && stopped == state.last().RunID {
			parent = hashedRun(s.id, "stopped-", q.InterruptID)
			err = writeWhole(ctx, h.cfg.Client, parent, translation.WholeRun(s.id, parent, id, nil, true))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// closingContent returns the content of the run that closes an interrupt. input repeats the user's decision, if there
// was one. If the turn was stopped, stopped is its last run, and results has a result for each call that the cluster
// did not see in that run.
func closingContent(ctx context.Context, c *client.Client, thread event.ThreadID, id event.RunID, q event.Interrupt) (input json.RawMessage, results []event.Event, stopped event.RunID, err error) {
	runs, at, err := runsAround(ctx, c, thread, q.RunID, endsTurn)
	if err != nil {
		return nil, nil, "", err
	}
	status, payload := "cancelled", json.RawMessage(nil)
	if next := slices.IndexFunc(runs[at+1:], func(r event.Run) bool { return !isBookkeeping(r) }); next >= 0 {
		resuming := runs[at+1+next]
		in, _ := inputOf(ctx, c, resuming.RunID) // without the input, the interrupt is closed as cancelled
		givenStatus, givenPayload, ok := in.AnswerTo(q.InterruptID)
		if ok {
			status, payload = givenStatus, givenPayload
		}
		if ok && resuming.Status == event.StatusCancelled {
			scribe := translation.NewScribe(id, 1)
			for _, run := range runs[:at+2+next] {
				if err := eachEvent(ctx, c, run, scribe.Recall); err != nil {
					return nil, nil, "", err
				}
			}
			results, stopped = scribe.Interrupt("cancelled"), resuming.RunID
		}
	}
	return translation.AnswerInput(thread, id, q.InterruptID, status, payload, &translation.Request{}), results, stopped, nil
}
