package acphost

import (
	"encoding/json"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// The agent reports its work in updates. This file passes each update to the session's open run. While no run is open, the updates
// wait in a buffer for the next one.
//
// A turn is the agent's work on one prompt, and can have several runs. A scribe translates the updates of one run into events.

// maxPendingBytes limits the updates that wait for the next run. The oldest ones are dropped first.
const maxPendingBytes = 32 << 20

// update handles an update of the agent about the session, and reports whether the update waits for a run. Only the
// goroutine that reads from the agent calls it.
func (s *session) update(raw json.RawMessage) (pending bool) {
	// The open run can end between the read of s.openRun and the write. The loop then tries the next run, or buffers the update.
	for {
		s.mu.Lock()
		run := s.openRun
		if run == nil {
			defer s.mu.Unlock()
			return s.bufferUpdate(raw)
		}
		s.mu.Unlock()
		s.signalActivity()
		// run.update returns false if the run has ended.
		if run.update(raw) {
			return false
		}
		s.mu.Lock()
		if s.openRun == run { // the run has ended, but its turn has not detached it
			s.openRun = nil
		}
		s.mu.Unlock()
	}
}

// bufferUpdate stores an update for the next run, and reports whether it did. It drops what the agent only replays from
// the earlier conversation. The caller holds s.mu.
func (s *session) bufferUpdate(raw json.RawMessage) bool {
	subject, kind := translation.SubjectOf(raw)
	// While the agent loads the session, it repeats the conversation, which the log has already. Only its list of commands is news.
	// s.loading watches the repeated messages, to learn whether the agent still knows the last prompt.
	if s.loading != nil && kind != "available_commands_update" {
		if subject != translation.AboutSession { // it is part of the conversation, and not about settings, the title or usage
			s.loading.observe(translation.UserText(raw))
			s.signalActivity()
		}
		return false
	}
	// The user's messages are in the log already, as the input of runs.
	if subject == translation.AboutUser {
		return false
	}
	s.pendingUpdates = append(s.pendingUpdates, raw)
	s.pendingBytes += len(raw)
	for s.pendingBytes > maxPendingBytes && len(s.pendingUpdates) > 1 {
		s.pendingBytes -= len(s.pendingUpdates[0])
		s.pendingUpdates = s.pendingUpdates[1:]
	}
	return true
}

// attach makes a run the open one. It gets the updates that waited, and all new ones.
func (s *session) attach(run *heldRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushLocked(run)
	s.openRun, s.scribe = run, run.scribe
}

// flushTo gives a run only the updates that waited.
func (s *session) flushTo(run *heldRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushLocked(run)
}

func (s *session) flushLocked(run *heldRun) {
	for _, update := range s.pendingUpdates {
		run.update(update)
	}
	run.write((*translation.Scribe).EndSpeech) // what comes next is another message
	s.pendingUpdates, s.pendingBytes = nil, 0
}

// detach stops the updates to the open run and returns that run.
func (s *session) detach() *heldRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.openRun
	s.openRun = nil
	return run
}

// nextScribe returns the scribe for the first run of a turn. It follows on from the session's last scribe, if there is one.
func (s *session) nextScribe(run event.RunID, epoch event.Epoch) *translation.Scribe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scribe == nil {
		return translation.NewScribe(run, epoch)
	}
	return s.scribe.Next(run, epoch)
}
