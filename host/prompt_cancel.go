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

// This file stops the turn of a session, and closes the interrupts that a stopped turn leaves pending. A turn is the agent's work
// on one prompt. Each permission request ends a run with an interrupt, and the decision begins the turn's next run.

// stopAttempts limits how often a stop reads the thread. The turn can pass from one run to the next meanwhile.
const stopAttempts = 10

// cancel ends the session's turn, on whichever host it runs. An open interrupt gets the decision "cancelled".
func (h *Host) cancel(ctx context.Context, s *session) error {
	// A prompt holds the gate until its run exists. So a cancel that comes directly after a prompt finds that run, and a prompt
	// that comes after the cancel is not stopped.
	s.gate.Lock()
	defer s.gate.Unlock()
	// If the turn runs on this host, stop it directly. The loop below stops it through the log, which reaches any host.
	if t := s.currentTurn(); t != nil {
		t.stop()
	}
	for range stopAttempts {
		state, err := readThreadState(ctx, h.cfg.Client, s.id)
		if err != nil {
			return err
		}
		if run := state.ActiveRun; run != nil {
			// A run is open. If it has a lease, its host does the rest. Otherwise the loop reads the thread again.
			h.activeRuns.stop(run.RunID)
			_, err = h.cfg.Client.Cancel(ctx, run.RunID, "session/cancel", cancelTimeout)
			if err == nil && run.Lease != nil {
				return nil
			}
		} else if q, open := state.openInterrupt(s); open {
			// The turn waits for a decision. The next pass finds the run that this decision creates.
			err = h.resumeInterrupt(ctx, q.InterruptID, "cancelled", nil)
		} else {
			// No turn is running.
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
			// The session's open turn is the wanted one if its prompt came on this connection with this id. The ids are compared
			// through runID, because one JSON string can be written in several ways.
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

// closeStaleInterrupts closes the pending interrupts of turns that have ended. The caller holds s.gate. For example:
//
//  1. Run A ends with an interrupt that asks for permission for a tool call.
//  2. The user allows the call, and run B resumes the interrupt.
//  3. The user stops the turn, so B ends as cancelled. B has not succeeded, so the cluster makes the interrupt pending again,
//     although nobody waits for it.
//  4. This function writes the closing run C, which resumes the interrupt and succeeds at once.
//  5. The newest run is now a success, but readers must still see that the turn was stopped. So it also writes an empty run D,
//     which ends as cancelled.
func (h *Host) closeStaleInterrupts(ctx context.Context, s *session, state threadState) error {
	// open is the interrupt for which the current turn really waits, if there is one. It must stay pending.
	open, _ := state.openInterrupt(s)
	// parent is always the newest run of the thread, so that each run written here continues the one before.
	parent := state.newest()
	// q is a pending interrupt.
	for _, q := range state.pending() {
		if q.InterruptID == open.InterruptID {
			continue
		}
		// Write the closing run (C), whose run id is id. Each host derives the same id, so the run is written only once.
		// WholeRun builds all events of a run, from RUN_STARTED to RUN_FINISHED. Its boolean says whether the run ends as
		// cancelled, so false makes this run succeed. writeWhole stores these events in one append.
		id := hashedRun(s.id, "closed-", q.InterruptID)
		input, results, stopped, err := closingContent(ctx, h.cfg.Client, s.id, id, q)
		if err == nil {
			err = writeWhole(ctx, h.cfg.Client, id, translation.WholeRun(s.id, id, parent, input, false, results...))
		}
		if errors.Is(err, event.ErrInterruptNotPending) {
			continue // a client has decided meanwhile, and that run will end as cancelled
		}
		// The closing run is now the newest one, so it becomes the parent of the next run (parent = id). state is from before
		// these writes. If its last run is the stopped one (B), write the empty run (D). D has the closing run as its parent
		// and no input, and true makes it end as cancelled. parent then holds the id of D.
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

// closingContent returns the content of the run with this id, which closes the interrupt q. input repeats the user's decision, or
// says "cancelled" if there was none. If the run that resumed the interrupt was cancelled, stopped is that run, and results has a
// result for each tool call of the turn that still lacks one.
func closingContent(ctx context.Context, c *client.Client, thread event.ThreadID, id event.RunID, q event.Interrupt) (input json.RawMessage, results []event.Event, stopped event.RunID, err error) {
	// runs begins with the first run of the interrupt's turn, and ends with the newest run of the thread.
	runs, at, err := runsAround(ctx, c, thread, q.RunID, endsTurn)
	if err != nil {
		return nil, nil, "", err
	}
	status, payload := "cancelled", json.RawMessage(nil)
	// runs[at] has raised the interrupt. The next run after it may have resumed it. Bookkeeping runs do not count: the host has
	// written those for its own needs, such as closing another interrupt.
	if next := slices.IndexFunc(runs[at+1:], func(r event.Run) bool { return !isBookkeeping(r) }); next >= 0 {
		resuming := runs[at+1+next]
		in, _ := inputOf(ctx, c, resuming.RunID) // without the input, the interrupt is closed as cancelled
		// AnswerTo looks for the decision on q in that run's input. ok is false if the run has not resumed q.
		givenStatus, givenPayload, ok := in.AnswerTo(q.InterruptID)
		if ok {
			status, payload = givenStatus, givenPayload
		}
		if ok && resuming.Status == event.StatusCancelled {
			// A Scribe normally translates the agent's updates into events, and tracks the turn's tool calls while doing so. Here
			// only the tracking is needed. Recall feeds it the stored events of the turn, up to and including the resuming run.
			// Interrupt then returns a result event for each tool call that has none. The 1 is the epoch of the closing run.
			scribe := translation.NewScribe(id, 1)
			for _, run := range runs[:at+2+next] {
				if err := eachEvent(ctx, c, run, scribe.Recall); err != nil {
					return nil, nil, "", err
				}
			}
			results, stopped = scribe.Interrupt("cancelled"), resuming.RunID
		}
	}
	// The empty Request keeps the end of this run from looking like the response to a client's prompt.
	return translation.AnswerInput(thread, id, q.InterruptID, status, payload, &translation.Request{}), results, stopped, nil
}
