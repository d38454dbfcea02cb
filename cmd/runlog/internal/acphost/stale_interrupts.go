package acphost

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// A turn is the agent's work on one prompt. It spans several runs if the agent asks the user in between.
//
// This file closes stale interrupts: those that are pending although their turn has ended. For example:
//
//  1. Run A ends with an interrupt that asks for permission for a tool call.
//  2. The user allows the call, and run B resumes the interrupt.
//  3. The user stops the turn, so B ends as cancelled. B has not succeeded, so the cluster makes the interrupt pending again,
//     although nobody waits for it.
//  4. The host writes a closing run, which resumes the interrupt and succeeds at once.
//  5. The newest run is now a success, but readers must still see that the turn was stopped. So the host also writes an empty
//     run that ends as cancelled.
//
// All hosts derive the same ids for these two runs, so each is written only once.

// afterStop closes the interrupts of a turn that has ended as cancelled.
func (h *Host) afterStop(ctx context.Context, s *session) {
	s.gate.Lock()
	defer s.gate.Unlock()
	state, err := readThreadState(ctx, h.cfg.Client, s.id)
	if err == nil {
		err = closeStaleInterrupts(ctx, h.cfg.Client, s, state)
	}
	if err != nil && ctx.Err() == nil {
		h.log.Warn("the interrupt of a stopped turn is still pending; a decision will have no effect", "session", s.id, "error", err)
	}
}

// closeStaleInterrupts closes all pending interrupts, except the one for which the current turn waits. The caller holds s.gate.
func closeStaleInterrupts(ctx context.Context, c *client.Client, s *session, state threadState) error {
	awaited, _ := state.openInterrupt(s)
	closer := interruptCloser{client: c, thread: s.id, newestRun: state.newest(), lastTurnRun: state.lastTurnRun().RunID}
	for _, interrupt := range state.pending() {
		if interrupt.InterruptID == awaited.InterruptID {
			continue
		}
		if err := closer.close(ctx, interrupt); err != nil {
			return err
		}
	}
	return nil
}

// interruptCloser writes the runs that close the stale interrupts of one thread.
type interruptCloser struct {
	client      *client.Client
	thread      event.ThreadID
	newestRun   event.RunID // the parent of the next run that is written
	lastTurnRun event.RunID // the run in which the thread's last turn has ended
}

// closingRun is the content of the run that closes an interrupt.
type closingRun struct {
	// The user's decision, or "cancelled" if there was none.
	status  string
	payload json.RawMessage

	// These fields are set only if the run that resumed the interrupt was cancelled.
	cancelledRun event.RunID
	toolResults  []event.Event // for the tool calls of the turn that still lack one
}

func (c *interruptCloser) close(ctx context.Context, interrupt event.Interrupt) error {
	id := hashedRun(c.thread, "closed-", interrupt.InterruptID)
	closing, err := c.planClosingRun(ctx, id, interrupt)
	if err == nil {
		// The empty Request keeps the end of this run from looking like the response to a client's prompt.
		input := translation.ResumeInput(c.thread, id, interrupt.InterruptID, closing.status, closing.payload, &translation.Request{})
		events := completedRun(c.thread, id, c.newestRun, input, closing.toolResults...)
		// The agent would have reported its tokens at the end of the turn.
		err = c.writeRun(ctx, id, translation.WithLostTokens(events))
	}
	if errors.Is(err, event.ErrInterruptNotPending) {
		return nil // a client has decided meanwhile, and that run will end as cancelled
	}
	if err != nil {
		return err
	}
	// Step 5 of the example is needed only if the thread's last turn has ended in the cancelled run.
	if closing.cancelledRun == "" || closing.cancelledRun != c.lastTurnRun {
		return nil
	}
	stopID := hashedRun(c.thread, "stopped-", interrupt.InterruptID)
	return c.writeRun(ctx, stopID, emptyCancelledRun(c.thread, stopID, c.newestRun))
}

func (c *interruptCloser) writeRun(ctx context.Context, id event.RunID, events []event.Event) error {
	if err := writeWhole(ctx, c.client, id, events); err != nil {
		return err
	}
	c.newestRun = id
	return nil
}

// planClosingRun reads from the log what has become of an interrupt. id is that of the closing run.
func (c *interruptCloser) planClosingRun(ctx context.Context, id event.RunID, interrupt event.Interrupt) (closingRun, error) {
	// Read the runs from the first one of the interrupt's turn to the newest one of the thread.
	sinceTurnStart, err := runsAround(ctx, c.client, c.thread, interrupt.RunID, endsTurn)
	if err != nil {
		return closingRun{}, err
	}
	undecided := closingRun{status: "cancelled"}
	// A decision is in the input of the next run. Runs that the host has written for its own bookkeeping do not count.
	nextRun, found := sinceTurnStart.after(interrupt.RunID).firstOfAgent()
	if !found {
		return undecided, nil
	}
	input, _ := inputOf(ctx, c.client, nextRun.RunID) // without the input, the interrupt counts as undecided
	status, payload, hasDecision := input.DecisionOn(interrupt.InterruptID)
	if !hasDecision {
		return undecided, nil
	}
	closing := closingRun{status: status, payload: payload}
	if nextRun.Status == event.StatusCancelled {
		closing.cancelledRun = nextRun.RunID
		closing.toolResults, err = c.cancelOpenToolCalls(ctx, id, sinceTurnStart.through(nextRun.RunID))
	}
	return closing, err
}

// cancelOpenToolCalls returns a result event for each tool call of a turn that has none. The events are for the run id.
func (c *interruptCloser) cancelOpenToolCalls(ctx context.Context, id event.RunID, turnRuns runList) ([]event.Event, error) {
	const firstEpoch = 1
	callTracker := translation.NewScribe(id, firstEpoch)
	for _, run := range turnRuns {
		if err := eachEvent(ctx, c.client, run, callTracker.Recall); err != nil {
			return nil, err
		}
	}
	return callTracker.Interrupt("cancelled"), nil
}
