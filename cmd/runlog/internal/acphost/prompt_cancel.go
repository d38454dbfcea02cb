package acphost

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file serves a client's request to cancel a prompt. The agent's work on a prompt is a turn, which can span several runs
// and can be on another host. So the cancel goes through the log: it cancels the open run, or the interrupt between two runs.

// stopAttempts limits how often a stop reads the thread. The turn can pass from one run to the next meanwhile.
const stopAttempts = 10

// cancel ends the session's turn, on whichever host it runs. An open interrupt gets the decision "cancelled".
func (h *Host) cancel(ctx context.Context, s *session) error {
	// A prompt holds the session's mutex (gate) until its run exists. So a cancel that comes directly after a prompt finds that
	// run, and a prompt that comes after the cancel is not stopped.
	s.gate.Lock()
	defer s.gate.Unlock()
	if localTurn := s.currentTurn(); localTurn != nil {
		localTurn.stop()
	}
	for range stopAttempts {
		state, err := readThreadState(ctx, h.cfg.Client, s.id)
		if err != nil {
			return err
		}
		if run := state.ActiveRun; run != nil {
			h.activeRuns.stop(run.RunID)
			_, err = h.cfg.Client.Cancel(ctx, run.RunID, "session/cancel", cancelTimeout)
			// If the run has no host, or has just ended, the loop reads the thread again to see whether the turn is over.
			if err == nil && run.Lease != nil {
				return nil // the run's host does the rest
			}
		} else if interrupt, isOpen := state.openInterrupt(s); isOpen {
			// The next attempt finds the run that this decision creates.
			err = h.resumeInterrupt(ctx, interrupt.InterruptID, "cancelled", nil)
		} else {
			return closeStaleInterrupts(ctx, h.cfg.Client, s, state) // no turn is running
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
		s := h.sessions.getOrCreate(thread)
		prompt, err := unfinishedPrompt(ctx, h.cfg.Client, s)
		if err != nil {
			return err
		}
		if prompt != nil && isSameRequest(thread, prompt, connection, id) {
			return h.cancel(ctx, s)
		}
	}
	return nil
}

// unfinishedPrompt returns the prompt of the session's turn that is running or waits for a decision, or nil.
func unfinishedPrompt(ctx context.Context, c *client.Client, s *session) (*translation.Request, error) {
	s.gate.Lock() // the prompt may just have arrived
	state, err := readThreadState(ctx, c, s.id)
	s.gate.Unlock()
	if err != nil {
		return nil, nil // the session may have been deleted
	}
	last := state.lastTurnRun()
	if last.Status != event.StatusRunning && last.Status != event.StatusWaiting {
		return nil, nil
	}
	return promptRequestOf(ctx, c, last.RunID)
}

// isSameRequest reports whether a prompt came on this connection with this JSON-RPC id. It compares the ids through runID,
// because one JSON string can be written in several ways.
func isSameRequest(thread event.ThreadID, prompt *translation.Request, connection string, id json.RawMessage) bool {
	return prompt.Connection == connection && runID(thread, connection, prompt.ID) == runID(thread, connection, id)
}
