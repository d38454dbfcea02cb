package acphost

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file turns a client's response to a permission request into the run that resumes the interrupt.

// handlePermissionResponse handles a client's response. Its JSON-RPC id is the id of the interrupt.
func (h *endpoint) handlePermissionResponse(ctx context.Context, m message) error {
	var interrupt string
	if json.Unmarshal(m.ID, &interrupt) != nil {
		return nil // there is no such interrupt
	}
	if m.Error != nil {
		return h.resumeInterrupt(ctx, interrupt, "cancelled", nil)
	}
	return h.resumeInterrupt(ctx, interrupt, "resolved", m.Result)
}

// resumeInterrupt creates the run that resumes an interrupt.
func (h *Host) resumeInterrupt(ctx context.Context, interrupt, status string, payload json.RawMessage) error {
	// The id of an interrupt has the form RUN-ask-…, so it names the run that has raised it.
	interrupted, ok := interruptedRun(interrupt)
	if !ok {
		return nil // there is no such interrupt
	}
	run, err := h.cfg.Client.Run(ctx, interrupted, viewNow)
	if err != nil {
		return err
	}
	if !h.sessions.ours(run.ThreadID) {
		return errNoSession
	}
	s := h.sessions.getOrCreate(run.ThreadID)
	// The new run is signed with the session's secret key, which shows later hosts that a host has created it. s.origin() has that
	// key. It is nil until the session's stored data has been loaded from the cluster.
	if s.origin() == nil {
		if _, err := h.records.load(ctx, s); err != nil {
			return err
		}
	}
	prompt, err := promptRequestOf(ctx, h.cfg.Client, interrupted)
	if err != nil {
		return err
	}
	next := resumingRunID(interrupted)
	// The new run repeats which session/prompt request has begun the turn, so that the response goes to the client that has sent it.
	prompt = cmp.Or(prompt, &translation.Request{})
	prompt.Signature = s.sign(next)
	in := translation.ResumeInput(run.ThreadID, next, interrupt, status, payload, prompt)
	// A task can pass on what this host knows beyond the log, such as the complete prompt. Here there is nothing to pass on.
	_, err = h.start(client.NewRun{RunID: next, ThreadID: run.ThreadID, ParentRunID: interrupted, Input: in}, task{})
	if errors.Is(err, event.ErrInterruptNotPending) {
		return nil // another client has decided already
	}
	return err
}

// promptRequestOf identifies the session/prompt request that has begun a run's turn. It returns nil if no client of this host sent it.
// A run that resumes an interrupt continues with the prompt of the interrupted run.
func promptRequestOf(ctx context.Context, c *client.Client, id event.RunID) (*translation.Request, error) {
	for {
		in, err := inputOf(ctx, c, id)
		// The search ends at a run that names its prompt (ForwardedProps.ACP), or that resumes nothing. A run with which another
		// client has resumed an interrupt names none, so the search goes back to the interrupted run.
		if err != nil || in.ForwardedProps.ACP != nil || len(in.Resume) == 0 {
			return in.ForwardedProps.ACP, err
		}
		before, ok := interruptedRun(in.Resume[0].InterruptID)
		if !ok {
			return nil, nil
		}
		id = before
	}
}
