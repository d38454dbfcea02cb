package acphost

import (
	"bytes"
	"encoding/json"
	"sync"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// session is this process's state of one conversation with the agent, which the Agent Client Protocol (ACP) calls a session. In
// the log, the session is a thread. In the agent, it has another id, the native id.
type session struct {
	id event.ThreadID
	// turnLock is held during a turn, which lasts from a prompt to the agent's response.
	turnLock turnLock
	// gate is held from a read of the thread until the run that depends on this read is created. So no other prompt or cancel of
	// this host comes in between.
	gate channelMutex
	// activity signals that the agent has sent something, or that somebody wants to use the session.
	activity chan struct{}
	stored   storedRecord // the session's record, with which any host can open it again

	mu             sync.Mutex
	agentSessionID string          // the native id
	process        *process        // the last process that knew the session by that id; nil: none
	params         json.RawMessage // the parameters with which that process opened it; nil: not open
	loading        *loading        // nil unless the host is restoring the session in the agent
	openResponse   json.RawMessage // the agent's response when it opened the session, with the current modes and options

	turn       *turn               // nil while no turn is running
	lastTurnIn *process            // the process of the last turn
	openRun    *heldRun            // the run that gets the updates; nil while none is open
	scribe     *translation.Scribe // translates updates into events; that of the last run that got updates

	pendingUpdates     []json.RawMessage // updates that came while no run was open
	pendingBytes       int
	permissionRequests []*permissionRequest // queued: no interrupt was raised for them yet

	reservations int  // prompts and other requests that need the session for themselves
	recording    bool // a goroutine writes to the log what the agent sends without a prompt
	recheck      bool // that goroutine was woken again, and must look for more work before it ends
}

func newSession(id event.ThreadID) *session {
	s := &session{id: id, turnLock: newTurnLock(), activity: make(chan struct{}, 1)}
	s.gate, s.stored.mu = newChannelMutex(), newChannelMutex()
	return s
}

func (s *session) signalActivity() {
	select {
	case s.activity <- struct{}{}:
	default:
	}
}

// isCurrentIn reports whether a process of this host has the session open as its record describes it. That is not so if
// another host has worked on the session since.
func (s *session) isCurrentIn(p *process, stored record, self event.HolderID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isOpen := p != nil && s.process == p && s.params != nil
	return isOpen && stored.Host == self && s.agentSessionID == stored.Native && bytes.Equal(s.params, stored.Params)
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
	return s.process, s.agentSessionID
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
	s.turn = t
	if t != nil {
		s.lastTurnIn = t.agent
	}
}

func (s *session) currentTurn() *turn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.turn
}
