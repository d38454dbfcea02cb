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
	// unpromptedQuiet is the pause that ends a turn without a prompt. ACP has no message for that end.
	unpromptedQuiet = 2 * time.Second
	// maxNotices and maxNoticeBytes limit a run that is written in one append.
	maxNotices     = 100
	maxNoticeBytes = event.MaxBatchBytes / 2
)

// use announces a request that needs the session for itself. A turn without a prompt then ends, and no other one
// begins until done is called.
func (h *Host) use(s *session) (done func()) {
	s.mu.Lock()
	s.users++
	s.mu.Unlock()
	s.stir()
	return func() {
		s.mu.Lock()
		s.users--
		s.mu.Unlock()
		h.wake(s)
	}
}

func (s *session) wanted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.users > 0
}

// wake records the updates and questions that no turn has taken.
func (h *Host) wake(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.woken = true; s.recording || !s.mustRecord() {
		return
	}
	s.recording = true
	h.spawn(func() {
		for s.goOnRecording() {
			err := h.recordUnprompted(s)
			if errors.Is(err, errNoSession) {
				s.dropLate()
			} else if err != nil && sleep.For(h.ctx, time.Second) == nil {
				h.log.Warn("what the agent sent without a prompt is not recorded yet", "session", s.id, "error", err)
				h.wake(s)
			}
		}
	})
}

// mustRecord reports whether something waits that no prompt will take. The caller holds s.mu.
func (s *session) mustRecord() bool { return s.users == 0 && len(s.late)+len(s.questions) > 0 }

func (s *session) goOnRecording() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recording, s.woken = s.woken && s.mustRecord(), false
	return s.recording
}

// dropLate drops the updates that wait, and cancels the questions.
func (s *session) dropLate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.questions {
		q.reply(translation.CancelledAnswer)
	}
	s.late, s.lateBytes, s.questions = nil, 0, nil
}

// takeNotices removes and returns the updates that wait, if they are only about the session: its commands, its title
// or its settings.
func (s *session) takeNotices() (notices []json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.questions) > 0 || len(s.late) > maxNotices || s.lateBytes > maxNoticeBytes || slices.ContainsFunc(s.late, func(u json.RawMessage) bool {
		subject, _ := translation.SubjectOf(u)
		return subject != translation.AboutSession
	}) {
		return nil
	}
	notices, s.late, s.lateBytes = s.late, nil, 0
	return notices
}

// recordUnprompted writes a run with what the agent sends without a prompt.
func (h *Host) recordUnprompted(s *session) error {
	select {
	case <-s.idle:
		defer func() { s.idle <- struct{}{} }()
	case <-h.ctx.Done():
		return nil
	}
	run, err := h.startUnprompted(s)
	if run == nil {
		return err
	}
	agent, _ := s.inAgent()
	t := h.newTurn(agent, run)
	defer h.wake(s) // for questions that the turn has left
	defer t.end()
	if err := t.conclude(nil, nil, t.awaitEnd()); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run no longer belongs to this host", "run", run.id(), "error", err)
	}
	return nil
}

// startUnprompted creates the run for a turn without a prompt. It returns nil if no turn is needed, or if the thread is
// busy. The end of each run wakes the session again.
func (h *Host) startUnprompted(s *session) (*heldRun, error) {
	if _, err := h.records.load(h.ctx, s); err != nil {
		return nil, err
	}
	s.gate.Lock()
	defer s.gate.Unlock()
	now, err := look(h.ctx, h.cfg.Client, s.id)
	if err != nil {
		return nil, err
	}
	// AG-UI clients forget an open question when another run ends.
	if _, open := now.openQuestion(s); open || now.ActiveRun != nil || s.wanted() || h.stopping.Load() {
		return nil, nil
	}
	id := event.RunID(unpromptedPrefix(s.id) + strings.ToLower(rand.Text()))
	if notices := s.takeNotices(); notices != nil {
		var events []event.Event
		for _, u := range notices {
			events = append(events, translation.NewScribe(id, 1).Update(u)...)
		}
		return nil, writeWhole(h.ctx, h.cfg.Client, id, translation.WholeRun(s.id, id, now.newest(), nil, false, events...))
	}
	one, _ := h.claims.take(id)
	handle, err := h.cfg.Client.Start(h.ctx, client.NewRun{
		RunID: id, ThreadID: s.id, ParentRunID: now.newest(), OnBusy: "reject", Input: translation.UnpromptedInput(s.id, id, s.sign(id)),
		Holder: h.cfg.Name, LeaseMs: h.cfg.LeaseMs, TakeoverMs: &h.cfg.TakeoverMs,
	})
	if err != nil {
		if h.claims.drop(one, err); errors.Is(err, event.ErrThreadBusy) {
			err = nil
		}
		return nil, err
	}
	run := h.hold(one, handle, translation.Input{})
	run.scribe = s.nextScribe(id, handle.Epoch())
	h.claims.had(one, run)
	return run, nil
}

// awaitEnd waits for the end of a turn without a prompt: the agent is quiet and has no unfinished call, or somebody
// needs the session. It returns an error if the agent has ended during its work.
func (t *turn) awaitEnd() error {
	for quiet := false; ; {
		t.mu.Lock()
		asking, over, busy := t.asking != nil, t.stopped || t.done, t.run.busy()
		t.ending = over || !asking && (quiet && !busy || t.s.wanted() || t.h.stopping.Load())
		ending := t.ending
		t.mu.Unlock()
		if ending {
			return nil
		}
		select {
		case <-t.s.stirred:
			quiet = false
		case <-time.After(unpromptedQuiet):
			quiet = true
		case <-t.agent.Done():
			if t.openQuestion() == "" && !busy {
				return nil
			}
			return t.agent.Err()
		case <-t.h.ctx.Done():
			return nil
		}
	}
}
