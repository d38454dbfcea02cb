package host

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/sleep"
)

const (
	// backgroundIdleTimeout is the pause that ends a turn without a prompt. ACP has no message for that end.
	backgroundIdleTimeout = 2 * time.Second
	// maxNotices and maxNoticeBytes limit a run that is written in one append.
	maxNotices     = 100
	maxNoticeBytes = event.MaxBatchBytes / 2
)

// reserveSession announces a request that needs the session for itself. A turn without a prompt then ends, and no other one
// begins until done is called.
func (h *Host) reserveSession(s *session) (done func()) {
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

// wakeRecorder records the updates and questions that no turn has taken.
func (h *Host) wakeRecorder(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recheck = true; s.recording || !s.mustRecord() {
		return
	}
	s.recording = true
	h.spawn(func() {
		for s.continueRecording() {
			err := h.recordBackgroundTurn(s)
			if errors.Is(err, errNoSession) {
				s.dropPending()
			} else if err != nil && sleep.For(h.ctx, time.Second) == nil {
				h.log.Warn("what the agent sent without a prompt is not recorded yet", "session", s.id, "error", err)
				h.wakeRecorder(s)
			}
		}
	})
}

// mustRecord reports whether something waits that no prompt will take. The caller holds s.mu.
func (s *session) mustRecord() bool {
	return s.reservations == 0 && len(s.pendingUpdates)+len(s.permissionRequests) > 0
}

func (s *session) continueRecording() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recording, s.recheck = s.recheck && s.mustRecord(), false
	return s.recording
}

// dropPending drops the updates that wait, and cancels the questions.
func (s *session) dropPending() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.permissionRequests {
		q.respond(translation.CancelledAnswer)
	}
	s.pendingUpdates, s.pendingBytes, s.permissionRequests = nil, 0, nil
}

// takeNotices removes and returns the updates that wait, if they are only about the session: its commands, its title
// or its settings.
func (s *session) takeNotices() (notices []json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.permissionRequests) > 0 || len(s.pendingUpdates) > maxNotices || s.pendingBytes > maxNoticeBytes || slices.ContainsFunc(s.pendingUpdates, func(u json.RawMessage) bool {
		subject, _ := translation.SubjectOf(u)
		return subject != translation.AboutSession
	}) {
		return nil
	}
	notices, s.pendingUpdates, s.pendingBytes = s.pendingUpdates, nil, 0
	return notices
}

// recordBackgroundTurn writes a run with what the agent sends without a prompt.
func (h *Host) recordBackgroundTurn(s *session) error {
	select {
	case <-s.idle:
		defer func() { s.idle <- struct{}{} }()
	case <-h.ctx.Done():
		return nil
	}
	run, err := h.startBackgroundRun(s)
	if run == nil {
		return err
	}
	agent, _ := s.inAgent()
	t := h.newTurn(agent, run)
	defer h.wakeRecorder(s) // for questions that the turn has left
	defer t.end()
	if err := t.conclude(nil, nil, t.awaitBackgroundEnd()); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run no longer belongs to this host", "run", run.id(), "error", err)
	}
	return nil
}

// startBackgroundRun creates the run for a turn without a prompt. It returns nil if no turn is needed, or if the thread is
// busy. The end of each run wakes the session again.
func (h *Host) startBackgroundRun(s *session) (*heldRun, error) {
	if _, err := h.records.load(h.ctx, s); err != nil {
		return nil, err
	}
	s.gate.Lock()
	defer s.gate.Unlock()
	state, err := readThreadState(h.ctx, h.cfg.Client, s.id)
	if err != nil {
		return nil, err
	}
	// AG-UI clients forget an open question when another run ends.
	if _, open := state.openInterrupt(s); open || state.ActiveRun != nil || s.isReserved() || h.stopping.Load() {
		return nil, nil
	}
	id := event.RunID(backgroundPrefix(s.id) + strings.ToLower(rand.Text()))
	if notices := s.takeNotices(); notices != nil {
		var events []event.Event
		for _, u := range notices {
			events = append(events, translation.NewScribe(id, 1).Update(u)...)
		}
		return nil, writeWhole(h.ctx, h.cfg.Client, id, translation.WholeRun(s.id, id, state.newest(), nil, false, events...))
	}
	entry, _ := h.activeRuns.reserve(id)
	handle, err := h.cfg.Client.Start(h.ctx, client.NewRun{
		RunID: id, ThreadID: s.id, ParentRunID: state.newest(), OnBusy: "reject", Input: translation.UnpromptedInput(s.id, id, s.sign(id)),
		Holder: h.cfg.Name, LeaseMs: h.cfg.LeaseMs, TakeoverMs: &h.cfg.TakeoverMs,
	})
	if err != nil {
		if h.activeRuns.remove(entry, err); errors.Is(err, event.ErrThreadBusy) {
			err = nil
		}
		return nil, err
	}
	run := h.newHeldRun(entry, handle, translation.Input{})
	run.scribe = s.nextScribe(id, handle.Epoch())
	h.activeRuns.setAcquired(entry, run)
	return run, nil
}

// awaitBackgroundEnd waits for the end of a turn without a prompt: the agent is quiet and has no unfinished call, or somebody
// needs the session. It returns an error if the agent has ended during its work.
func (t *turn) awaitBackgroundEnd() error {
	for quiet := false; ; {
		t.mu.Lock()
		asking, over, busy := t.openRequest != nil, t.stopped || t.done, t.run.busy()
		t.ending = over || !asking && (quiet && !busy || t.s.isReserved() || t.h.stopping.Load())
		ending := t.ending
		t.mu.Unlock()
		if ending {
			return nil
		}
		select {
		case <-t.s.activity:
			quiet = false
		case <-time.After(backgroundIdleTimeout):
			quiet = true
		case <-t.agent.Done():
			if t.openInterrupt() == "" && !busy {
				return nil
			}
			return t.agent.Err()
		case <-t.h.ctx.Done():
			return nil
		}
	}
}
