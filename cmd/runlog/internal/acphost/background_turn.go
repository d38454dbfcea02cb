package acphost

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// An agent can send updates and permission requests while no prompt is running, for example when a background command
// ends. They wait in the session. If no prompt comes to take them, a recorder task writes them to a run of their own:
//
//   - Notices, such as a new title, become a run that is written in one append.
//   - Anything else becomes a background turn, which has a lease like the turn of a prompt.
//
// Requests of clients come first. While one has reserved the session, no background turn begins, and a running one ends.

const (
	// backgroundIdleTimeout is the silence that ends a background turn. ACP has no message for that end.
	backgroundIdleTimeout = 2 * time.Second
	// maxNotices and maxNoticeBytes limit a run that is written in one append.
	maxNotices     = 100
	maxNoticeBytes = event.MaxBatchBytes / 2
)

// reserveSession announces a request that needs the session for itself. A background turn then ends, and no other one
// begins until release is called.
func (h *Host) reserveSession(s *session) (release func()) {
	s.mu.Lock()
	s.reservations++
	s.mu.Unlock()
	s.signalActivity()
	return func() {
		s.mu.Lock()
		s.reservations--
		s.mu.Unlock()
		h.wakeRecorder(s)
	}
}

func (s *session) isReserved() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reservations > 0
}

// wakeRecorder starts the session's recorder task if there is something to record. If the task is running already, it
// checks the session once more before it ends.
func (h *Host) wakeRecorder(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recheck = true
	if s.recording || !s.mustRecord() {
		return
	}
	s.recording = true
	h.spawn(func() { h.runRecorder(s) })
}

// runRecorder is the recorder task of a session. It makes one attempt for each time that it was woken.
func (h *Host) runRecorder(s *session) {
	for s.continueRecording() {
		err := h.recordBackgroundTurn(s)
		if err == nil {
			continue
		}
		if errors.Is(err, errNoSession) {
			// The session was deleted, so nothing can be recorded any more.
			s.dropPending()
			continue
		}
		if sleep.For(h.ctx, time.Second) == nil { // otherwise the host has stopped
			h.log.Warn("what the agent sent without a prompt is not recorded yet", "session", s.id, "error", err)
			h.wakeRecorder(s)
		}
	}
}

// mustRecord reports whether updates or permission requests wait, and no prompt will take them. The caller holds s.mu.
func (s *session) mustRecord() bool {
	hasPending := len(s.pendingUpdates) > 0 || len(s.permissionRequests) > 0
	return hasPending && s.reservations == 0
}

// continueRecording reports whether the recorder task must make another attempt. After false, the task must end.
func (s *session) continueRecording() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recording = s.recheck && s.mustRecord()
	s.recheck = false
	return s.recording
}

// dropPending drops the pending updates, and cancels the queued permission requests.
func (s *session) dropPending() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, request := range s.permissionRequests {
		request.respond(translation.CancelledResponse)
	}
	s.pendingUpdates, s.pendingBytes, s.permissionRequests = nil, 0, nil
}

// isNotice reports whether an update is only about the session: its commands, its title or its settings.
func isNotice(update json.RawMessage) bool {
	subject, _ := translation.SubjectOf(update)
	return subject == translation.AboutSession
}

// takeNotices removes and returns the pending updates, if all are notices and fit into one append. Otherwise they need
// a background turn, and the result is nil.
func (s *session) takeNotices() []json.RawMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	fitsOneAppend := len(s.pendingUpdates) <= maxNotices && s.pendingBytes <= maxNoticeBytes
	if len(s.permissionRequests) > 0 || !fitsOneAppend {
		return nil
	}
	for _, update := range s.pendingUpdates {
		if !isNotice(update) {
			return nil
		}
	}
	notices := s.pendingUpdates
	s.pendingUpdates, s.pendingBytes = nil, 0
	return notices
}

// recordBackgroundTurn waits until no other turn is running. Then it writes a run with what the agent sends without a
// prompt.
func (h *Host) recordBackgroundTurn(s *session) error {
	if s.turnLock.lock(h.ctx) != nil {
		return nil // the host has stopped
	}
	defer s.turnLock.unlock()
	run, err := h.startBackgroundRun(s)
	if run == nil {
		return err // no turn begins. If err is nil, there were only notices, or the thread is busy
	}
	agent, _ := s.inAgent() // the agent's process
	t := h.newTurn(agent, run)
	defer h.wakeRecorder(s) // for permission requests that the turn leaves in the queue
	defer t.end()
	agentErr := t.awaitBackgroundEnd()
	// There was no prompt, so conclude gets no response of the agent, and no run that was open at that response.
	if err := t.conclude(nil, nil, agentErr); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run no longer belongs to this host", "run", run.id(), "error", err)
	}
	return nil
}

// startBackgroundRun creates the run of a background turn. If only notices are pending, it writes them and returns nil.
// It also returns nil if the thread is busy. The end of each run then wakes the recorder again.
func (h *Host) startBackgroundRun(s *session) (*heldRun, error) {
	// Loading the session's stored record also shows whether the session still exists.
	if _, err := h.records.load(h.ctx, s); err != nil {
		return nil, err
	}
	// The gate keeps this host's prompts out between the read of the thread and the creation of the run.
	s.gate.Lock()
	defer s.gate.Unlock()
	state, err := readThreadState(h.ctx, h.cfg.Client, s.id)
	if err != nil {
		return nil, err
	}
	// The thread also counts as busy while an interrupt waits for a decision. An AG-UI client forgets an open interrupt when
	// another run ends, so the user could no longer decide.
	_, hasOpenInterrupt := state.openInterrupt(s)
	if hasOpenInterrupt || state.ActiveRun != nil || s.isReserved() || h.stopping.Load() {
		return nil, nil
	}
	id := event.RunID(backgroundPrefix(s.id) + strings.ToLower(rand.Text()))
	if notices := s.takeNotices(); notices != nil {
		return nil, writeNotices(h.ctx, h.cfg.Client, s, id, state.newest(), notices)
	}
	return h.createBackgroundRun(s, id, state.newest())
}

// writeNotices writes a run that has only notices, in one append.
func writeNotices(ctx context.Context, c *client.Client, s *session, id, parent event.RunID, notices []json.RawMessage) error {
	var events []event.Event
	for _, notice := range notices {
		// A scribe translates the agent's updates into AG-UI events. 1 is the epoch for which it writes.
		events = append(events, translation.NewScribe(id, 1).Update(notice)...)
	}
	return writeWhole(ctx, c, id, completedRun(s.id, id, parent, nil, events...))
}

// createBackgroundRun creates a run with a lease. It returns nil if another run has made the thread busy meanwhile.
func (h *Host) createBackgroundRun(s *session, id, parent event.RunID) (*heldRun, error) {
	entry, _ := h.activeRuns.reserve(id) // the id is random, so it is free
	handle, err := h.cfg.Client.Start(h.ctx, client.NewRun{
		RunID:       id,
		ThreadID:    s.id,
		ParentRunID: parent,
		OnBusy:      "reject",
		Input:       translation.UnpromptedInput(s.id, id, s.sign(id)), // the signature shows that a host has created the run
		Holder:      h.cfg.Name,
		LeaseMs:     h.cfg.LeaseMs,
		TakeoverMs:  &h.cfg.TakeoverMs,
	})
	if err != nil {
		h.activeRuns.remove(entry, err)
		if errors.Is(err, event.ErrThreadBusy) {
			return nil, nil
		}
		return nil, err
	}
	run := h.newHeldRun(entry, handle, translation.Input{})
	run.scribe = s.nextScribe(id, handle.Epoch())
	h.activeRuns.setAcquired(entry, run)
	return run, nil
}

// awaitBackgroundEnd waits for the end of a background turn. The agent counts as finished when it has been silent for
// backgroundIdleTimeout, and all its tool calls have results. It returns an error if the agent's process has ended in the middle
// of its work.
func (t *turn) awaitBackgroundEnd() error {
	agentIsSilent := false
	for {
		t.mu.Lock()
		hasUnfinishedCall := t.run.busy()
		ending := t.mustEndBackground(agentIsSilent && !hasUnfinishedCall)
		// Once agentFinished is set, the turn raises no more interrupts.
		t.agentFinished = ending
		t.mu.Unlock()
		if ending {
			return nil
		}
		select {
		case <-t.session.activity:
			agentIsSilent = false
		case <-time.After(backgroundIdleTimeout):
			agentIsSilent = true
		case <-t.agent.Done():
			// The agent's process has ended. That is a normal end unless a permission request or a tool call was open.
			if t.openInterrupt() == "" && !hasUnfinishedCall {
				return nil
			}
			return t.agent.Err()
		case <-t.host.ctx.Done():
			return nil
		}
	}
}

// mustEndBackground reports whether a background turn must end now. The caller holds t.mu.
func (t *turn) mustEndBackground(agentIsIdle bool) bool {
	// stopped: the agent was asked to end the turn. closed: the turn takes no more runs.
	if t.stopped || t.closed {
		return true
	}
	if t.openRequest != nil { // the agent waits for a decision
		return false
	}
	return agentIsIdle || t.session.isReserved() || t.host.stopping.Load()
}
