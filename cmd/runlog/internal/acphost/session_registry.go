package acphost

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/runlog/runlog/event"
)

// maxEarly limits the updates about a new session that arrive before its id.
const maxEarly = 1000

// sessions is the registry of the sessions that this process uses. It finds one by its thread id, which clients use, or by its
// native id, which the agent uses.
type sessions struct {
	prefix string // the start of their ids, with the tenant, the agent and the workspace

	mu       sync.Mutex
	byID     map[event.ThreadID]*session
	byNative map[string]*session
	opening  int                          // number of sessions that the agent is creating
	early    map[string][]json.RawMessage // updates about new sessions that arrived before their ids
}

// newSessions returns an empty registry. The id of each session begins with the prefix of the host's key. Then comes
// acp-AGENT~WORKSPACE-, or acp-AGENT- for a host with --shared-files.
func newSessions(prefix, agent string) *sessions {
	return &sessions{prefix: prefix + "acp-" + agent + "-", byID: map[event.ThreadID]*session{}, byNative: map[string]*session{}}
}

// newID returns the id of a new session. It cannot be guessed.
func (s *sessions) newID() event.ThreadID {
	return event.ThreadID(s.prefix + strings.ToLower(rand.Text()))
}

// ours reports whether a thread is a session of this agent and workspace. The prefix alone does not show that: the sessions of an
// agent "a-b" also begin with the prefix of the agent "a". But the random last part of an id has no hyphen.
func (s *sessions) ours(thread event.ThreadID) bool {
	rest, ok := strings.CutPrefix(string(thread), s.prefix)
	return ok && rest != "" && !strings.Contains(rest, "-")
}

// getOrCreate returns the session of a thread, and creates it if this process has not used it yet.
func (s *sessions) getOrCreate(id event.ThreadID) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.byID[id]
	if sess == nil {
		sess = newSession(id)
		s.byID[id] = sess
	}
	return sess
}

// find returns a session if this process has used it, and nil otherwise.
func (s *sessions) find(id event.ThreadID) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

func (s *sessions) all() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.byID))
}

// findNative finds the session of an agent's message. It returns nil if there is none.
func (s *sessions) findNative(id string) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byNative[id]
}

// beginOpening announces that the agent is creating a session. Call done when the id is known.
func (s *sessions) beginOpening() (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opening++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.opening--; s.opening == 0 {
			s.early = nil
		}
	}
}

// forUpdate finds the session of an update. It keeps the update and returns nil if the agent may just be creating that session.
func (s *sessions) forUpdate(nativeID string, update json.RawMessage) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.byNative[nativeID]
	if sess == nil && s.opening > 0 && len(s.early[nativeID]) < maxEarly {
		if s.early == nil {
			s.early = map[string][]json.RawMessage{}
		}
		s.early[nativeID] = append(s.early[nativeID], update)
	}
	return sess
}

// bindNative records that the agent's process p knows the session as nativeID. It also gives the session the updates that have
// arrived before that id.
func (s *sessions) bindNative(sess *session, p *process, nativeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess.mu.Lock()
	defer sess.mu.Unlock()
	if s.byNative[sess.agentSessionID] == sess {
		delete(s.byNative, sess.agentSessionID)
	}
	s.byNative[nativeID] = sess
	sess.agentSessionID, sess.process = nativeID, p
	for _, u := range s.early[nativeID] {
		sess.bufferUpdate(u)
	}
	delete(s.early, nativeID)
}
