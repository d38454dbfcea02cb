package host

import (
	"bytes"
	"encoding/json"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/rawjson"
)

// maxPendingBytes limits the updates that wait for the next run. The oldest ones are dropped first.
const maxPendingBytes = 32 << 20

// session is this process's state of one ACP session. In the log, the session is a thread. In the agent, it is a
// session with another id, the native id.
type session struct {
	id event.ThreadID
	// idle holds a token while no turn is running. A turn lasts from a prompt to the agent's response.
	idle chan struct{}
	// gate is held from a read of the thread until the run that depends on this read is created.
	gate requestLock
	// activity signals that the agent has sent something, or that somebody wants to use the session.
	activity chan struct{}
	stored   storedRecord // the session's record, with which any host can open it again

	mu           sync.Mutex
	native       string          // the agent's own id for the session
	process      *process        // the last process that knew the session by that id; nil: none
	params       json.RawMessage // with which that process has opened the session; nil: it has not
	loading      *loading        // nil unless the host is restoring the session in the agent
	openResponse json.RawMessage // the agent's response when it opened the session, with the current modes and options

	turn       *turn               // nil while no turn is running
	lastTurnIn *process            // the process of the last turn
	open       *heldRun            // the run that gets the updates; nil while none is open
	scribe     *translation.Scribe // translates updates into events; that of the last run that got updates

	pendingUpdates     []json.RawMessage // updates that came while no run was open
	pendingBytes       int
	permissionRequests []*permissionRequest // queued: no interrupt was raised for them yet

	reservations int  // prompts and other requests that need the session for themselves
	recording    bool // a task records what the agent sends without a prompt
	recheck      bool // that task must check again
}

func newSession(id event.ThreadID) *session {
	s := &session{id: id, idle: make(chan struct{}, 1), activity: make(chan struct{}, 1)}
	s.gate, s.stored.mu = newRequestLock(), newRequestLock()
	s.idle <- struct{}{}
	return s
}

func (s *session) signalActivity() {
	select {
	case s.activity <- struct{}{}:
	default:
	}
}

// update handles an update of the agent about the session, and reports whether the update waits for a run. Only the
// goroutine that reads from the agent calls it.
func (s *session) update(raw json.RawMessage) (pending bool) {
	// The open run can end between the read of s.open and the write. The loop then tries the next run, or buffers the update.
	for {
		s.mu.Lock()
		run := s.open
		if run == nil {
			defer s.mu.Unlock()
			return s.bufferUpdate(raw)
		}
		s.mu.Unlock()
		s.signalActivity()
		if run.update(raw) {
			return false
		}
		s.mu.Lock()
		if s.open == run { // the run has ended without its turn
			s.open = nil
		}
		s.mu.Unlock()
	}
}

// bufferUpdate stores an update for the next run, and reports whether it did. It drops what the agent only replays from
// the earlier conversation. The caller holds s.mu.
func (s *session) bufferUpdate(raw json.RawMessage) bool {
	subject, kind := translation.SubjectOf(raw)
	// While the agent loads the session, it repeats the conversation, which the log has already. Only its list of commands is news.
	// The loader watches the repeated messages, to learn whether the agent still knows the last prompt.
	if s.loading != nil && kind != "available_commands_update" {
		if subject != translation.AboutSession {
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

// flush gives a run the updates that waited. With attach, the run also gets all new ones.
func (s *session) flush(run *heldRun, attach bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.pendingUpdates {
		run.update(u)
	}
	run.write((*translation.Scribe).EndSpeech) // what comes next is another message
	s.pendingUpdates, s.pendingBytes = nil, 0
	if attach {
		s.open, s.scribe = run, run.scribe
	}
}

// detach stops the updates to the open run and returns that run.
func (s *session) detach() *heldRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.open
	s.open = nil
	return run
}

// nextScribe returns the scribe for the first run of a turn.
func (s *session) nextScribe(run event.RunID, epoch event.Epoch) *translation.Scribe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scribe == nil {
		return translation.NewScribe(run, epoch)
	}
	return s.scribe.Next(run, epoch)
}

// isCurrentIn reports whether a process of this host has the session open as its record describes it. That is not so if
// another host has worked on the session since.
func (s *session) isCurrentIn(p *process, stored record, self event.HolderID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p != nil && stored.Host == self && s.process == p && s.native == stored.Native && s.params != nil && bytes.Equal(s.params, stored.Params)
}

// isOpenIn reports whether a process has the session open, with whatever parameters.
func (s *session) isOpenIn(p *process) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p != nil && s.process == p && s.params != nil
}

// sawLastTurn reports whether p is the process that ran the session's last turn, and still has the session open.
func (s *session) sawLastTurn(p *process) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p != nil && s.lastTurnIn == p && s.params != nil
}

// setOpen records the parameters with which the process has opened the session. nil means that it must open the session
// again.
func (s *session) setOpen(params json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.params = params
}

// inAgent returns the last process that knew the session, and its id there.
func (s *session) inAgent() (*process, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process, s.native
}

func (s *session) nativeID() string {
	_, native := s.inAgent()
	return native
}

func (s *session) setOpenResponse(response json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openResponse = response
}

// loadResponse returns the agent's modes and options, as the response to a client that loads the session.
func (s *session) loadResponse() json.RawMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	fields := fieldsOf(s.openResponse)
	delete(fields, "sessionId")
	return encode(fields)
}

func (s *session) setTurn(t *turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turn = t; t != nil {
		s.lastTurnIn = t.agent
	}
}

func (s *session) currentTurn() *turn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.turn
}

// fieldsOf returns the fields of a JSON object. Other values have none.
func fieldsOf(raw json.RawMessage) map[string]json.RawMessage {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil || fields == nil {
		return map[string]json.RawMessage{}
	}
	return fields
}

// encode encodes values that always have an encoding: those made of strings, numbers and JSON that was read before.
func encode(v any) json.RawMessage {
	raw, err := rawjson.Marshal(v)
	if err != nil {
		panic(err)
	}
	return raw
}
