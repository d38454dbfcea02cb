package acphost

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/sleep"
)

// This file handles a client's session/prompt. It checks that the session's thread is free, and describes the run for the prompt,
// which run_create.go then creates. A turn is the agent's work on one prompt. In a background turn, it works without a prompt.

// backgroundTurnMaxWait is how long a prompt waits for the end of a background turn.
const backgroundTurnMaxWait = 5 * time.Second

// handlePrompt creates the run that executes a prompt.
func (h *endpoint) handlePrompt(ctx context.Context, s *session, m message) error {
	prompt := fieldsOf(m.Params)["prompt"]
	var blocks []json.RawMessage
	if json.Unmarshal(prompt, &blocks) != nil || len(blocks) == 0 || !m.IsRequest() {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "a prompt needs an id, and a list with at least one content block"}
	}
	if agentProcess := h.agent.running(); agentProcess != nil {
		if err := agentProcess.capabilities.CheckPrompt(prompt); err != nil {
			return err
		}
	}
	id := runID(s.id, m.connection, m.ID)
	// reserveSession ends a background turn, and prevents a new one until this function returns. The mutex s.gate keeps other
	// requests of this host out between the read of the thread and the creation of the run.
	defer h.reserveSession(s)()
	s.gate.Lock()
	defer s.gate.Unlock()
	sessionRecord, state, err := h.readForPrompt(ctx, s, id)
	if err != nil {
		return err
	}
	newRun := client.NewRun{RunID: id, ThreadID: s.id, OnBusy: "reject"}
	// If the client has sent this request before, the newest run is this very run, and must not become its own parent.
	if state.newest() != id {
		newRun.ParentRunID = state.newest()
	}
	// The signature shows that a host has created the run.
	newRun.Input = translation.PromptInput(s.id, id, translation.Request{Connection: m.connection, ID: m.ID, Prompt: prompt, Signature: s.sign(id)})
	job := task{prompt: prompt, record: &sessionRecord, needsNoCleanup: h.endedCleanly(s, state.lastTurnRun())}
	// joined says that the run existed already. Usually the client has then sent the same request again.
	joined, err := h.start(newRun, job)
	if !joined || err != nil {
		return err
	}
	return h.checkSameRequest(ctx, id, newRun.Input)
}

// readForPrompt reads the session's record, which has what a host needs to open the session again. At the same time, it prepares
// the session's thread.
func (h *endpoint) readForPrompt(ctx context.Context, s *session, id event.RunID) (record, threadState, error) {
	var stored record
	loaded := make(chan error, 1)
	go func() {
		var err error
		stored, err = h.records.load(ctx, s)
		loaded <- err
	}()
	state, threadErr := h.prepareThread(ctx, s, id)
	recordErr := <-loaded
	return stored, state, cmp.Or(recordErr, threadErr)
}

// endedCleanly reports whether the last turn has left no unfinished tool calls, so that the host need not read its events again.
// That is so if the turn has completed (completesTurn). It is also so after a stop (endsTurn), if the same process of the agent
// is still running: that process got the stop, and knows which calls it has cut off.
func (h *endpoint) endedCleanly(s *session, last event.Run) bool {
	return completesTurn(last) || endsTurn(last) && s.sawLastTurn(h.agent.running())
}

// prepareThread prepares the thread for the run of a prompt, and returns its state. It waits for the end of a
// background turn, and closes the interrupts of earlier turns. The caller holds s.gate.
func (h *endpoint) prepareThread(ctx context.Context, s *session, id event.RunID) (threadState, error) {
	state, err := readThreadState(ctx, h.cfg.Client, s.id)
	began, pause := time.Now(), time.Millisecond
	for err == nil && state.ActiveRun != nil && isBackgroundRun(*state.ActiveRun) && time.Since(began) < backgroundTurnMaxWait {
		pause = min(2*pause, retryPause)
		if err = sleep.For(ctx, pause); err == nil {
			state, err = readThreadState(ctx, h.cfg.Client, s.id)
		}
	}
	if err != nil || len(state.pending()) == 0 {
		return state, err
	}
	// An interrupt that waits for a decision makes the thread busy, unless it belongs to this very request, which the client has
	// sent again. The runs of a request have the ids <id>, <id>+1, <id>+2, and so on.
	if interrupt, open := state.openInterrupt(s); open {
		if interrupt.RunID == id || strings.HasPrefix(string(interrupt.RunID), string(id)+"+") {
			return state, nil
		}
		return state, &event.ThreadBusy{ActiveRunID: interrupt.RunID}
	}
	if err := closeStaleInterrupts(ctx, h.cfg.Client, s, state); err != nil {
		return state, err
	}
	return readThreadState(ctx, h.cfg.Client, s.id)
}

// checkSameRequest checks that a run executes exactly this request. That is not so if a client uses the connection
// id of another client.
func (h *endpoint) checkSameRequest(ctx context.Context, id event.RunID, wanted json.RawMessage) error {
	existing, err := promptRequestOf(ctx, h.cfg.Client, id)
	if err != nil {
		return err
	}
	in, err := translation.InputOf(wrapInput(wanted))
	if err != nil || existing == nil || !bytes.Equal(existing.Prompt, in.ForwardedProps.ACP.Prompt) {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: "another prompt had this request id on this connection; each client needs a connection id of its own"}
	}
	return nil
}
