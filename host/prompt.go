package host

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/sleep"
)

// This file turns a client's session/prompt into a run, and starts the work on it.

// headStart is how long [Host.markEarly] delays its append, so that the creation of the run reaches the log first.
const headStart = 1500 * time.Microsecond

// backgroundTurnMaxWait is how long a prompt waits for the end of a background turn.
const backgroundTurnMaxWait = 5 * time.Second

// handlePrompt creates the run that executes a prompt.
func (h *endpoint) handlePrompt(ctx context.Context, s *session, m message) error {
	prompt := fieldsOf(m.Params)["prompt"]
	var blocks []json.RawMessage
	if json.Unmarshal(prompt, &blocks) != nil || len(blocks) == 0 || !m.IsRequest() {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "a prompt needs an id, and a list with at least one content block"}
	}
	if p := h.agent.running(); p != nil {
		if err := p.capabilities.CheckPrompt(prompt); err != nil {
			return err
		}
	}
	id := runID(s.id, m.connection, m.ID)
	// The reservation ends a background turn, in which the agent works without a prompt. The gate keeps other requests of this host
	// out between the read of the thread and the creation of the run.
	defer h.reserveSession(s)()
	s.gate.Lock()
	defer s.gate.Unlock()
	// Read the session's record and the thread at the same time.
	var stored record
	read := make(chan error, 1)
	go func() {
		var err error
		stored, err = h.records.load(ctx, s)
		read <- err
	}()
	state, err := h.prepareThread(ctx, s, id)
	if err = cmp.Or(<-read, err); err != nil {
		return err
	}
	n := client.NewRun{RunID: id, ThreadID: s.id, OnBusy: "reject"}
	// If the client has sent this request before, the newest run is this very run, and must not become its own parent.
	if state.newest() != id {
		n.ParentRunID = state.newest()
	}
	n.Input = translation.PromptInput(s.id, id, translation.Request{Connection: m.connection, ID: m.ID, Prompt: prompt, Signature: s.sign(id)})
	// orderly says that the last turn has left no unfinished tool calls, so the host need not read its events again. That is so if
	// the turn has completed. It is also so after a stop, if the same process of the agent is still running: that process got the
	// stop, and knows which calls it has cut off.
	orderly := completesTurn(state.last()) || endsTurn(state.last()) && s.sawLastTurn(h.agent.running())
	joined, err := h.start(n, task{prompt: prompt, record: &stored, orderly: orderly})
	if !joined || err != nil {
		return err
	}
	return h.checkSameRequest(ctx, id, n.Input)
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
	if q, open := state.openInterrupt(s); open {
		if q.RunID == id || strings.HasPrefix(string(q.RunID), string(id)+"+") {
			return state, nil
		}
		return state, &event.ThreadBusy{ActiveRunID: q.RunID}
	}
	if err := h.closeStaleInterrupts(ctx, s, state); err != nil {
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

// wrapInput returns an input in the form that it has in RUN_STARTED.
func wrapInput(in json.RawMessage) json.RawMessage {
	return append(append([]byte(`{"input":`), in...), '}')
}

// runID returns the id of the run that executes a request: <thread>.<connection>.<JSON-RPC id>. It is the same when the request is
// sent again. A string id loses its quotes, unless it looks like a number: the requests 7 and "7" must get different runs.
func runID(thread event.ThreadID, connection string, request json.RawMessage) event.RunID {
	id := string(request)
	var s string
	if json.Unmarshal(request, &s) == nil {
		if _, err := strconv.ParseFloat(s, 64); err != nil {
			id = s
		}
	}
	run := fmt.Sprintf("%s.%s.%s", thread, connection, id)
	// Use a hash if the id is invalid or too long. 20 bytes stay free for suffixes such as the +1 of a run after an interrupt.
	if event.CheckID("", run) != nil || len(run) > event.MaxIDBytes-20 {
		return hashedRun(thread, "", connection+"\x00"+id)
	}
	return event.RunID(run)
}

// start creates a run and works on it. If the run exists already, the same request was sent again, and the
// client joins the run.
func (h *Host) start(n client.NewRun, job task) (joined bool, err error) {
	if h.stopping.Load() {
		return false, errStopped
	}
	in, err := translation.InputOf(wrapInput(n.Input))
	if err != nil {
		return false, err
	}
	entry, free := h.activeRuns.reserve(n.RunID)
	if !free {
		return true, entry.wait(h.ctx)
	}
	n.Holder, n.LeaseMs, n.TakeoverMs = h.cfg.Name, h.cfg.LeaseMs, &h.cfg.TakeoverMs
	marked := h.markEarly(n, job)
	handle, err := h.cfg.Client.Start(h.ctx, n)
	if errors.Is(err, event.ErrRunEnded) {
		h.activeRuns.remove(entry, nil)
		return true, nil
	}
	if err != nil {
		h.activeRuns.remove(entry, err)
		return false, err
	}
	if handle.Epoch().Leases() > 1 { // an earlier host had the run
		h.spawn(func() { h.resume(entry, handle) })
		return true, nil
	}
	// Remember the cycle, from which markEarly predicts the epoch of the next new run.
	h.cycle.Store(uint64(handle.Epoch() / event.EpochsPerCycle))
	run := h.newHeldRun(entry, handle, in)
	run.marked = marked
	h.activeRuns.setAcquired(entry, run)
	h.spawn(func() { h.begin(run, job) })
	return false, nil
}

// markEarly saves a commit. Before the agent gets a run's input, the host must write the mark (the event acp.handed), which tells
// a later host that the agent may have acted. If the agent is ready, markEarly sends this mark directly after the request that
// creates the run, so that the log writes both together. It must guess the run's first epoch for that. If the append arrives before
// the creation or has the wrong epoch, it is rejected, and the mark is written later.
//
// The returned channel gets the result of the append. It is nil if no mark is sent.
func (h *Host) markEarly(n client.NewRun, job task) <-chan error {
	s := h.sessions.get(n.ThreadID)
	// The agent is not ready if the last turn needs cleaning up, if it must first be told the conversation, if a turn is running,
	// or if it must first load the session.
	if !job.orderly || job.record.NeedsHistory {
		return nil
	}
	if isIdle := len(s.idle) > 0; !isIdle || !s.isCurrentIn(h.agent.running(), *job.record, h.cfg.Name) {
		return nil
	}
	marked := make(chan error, 1)
	first := event.Epoch(h.cycle.Load())*event.EpochsPerCycle + 1
	h.spawn(func() {
		time.Sleep(headStart)
		_, err := h.cfg.Client.Append(h.ctx, event.Batch{
			Run: n.RunID, Epoch: &first, Producer: &event.Producer{ID: event.ProducerID(n.Holder), Epoch: uint64(first)},
			Events: []event.Event{translation.Handed(job.record.Native)},
		})
		marked <- err
	})
	return marked
}
