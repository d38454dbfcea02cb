package host

import (
	"encoding/json"
	"strings"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/rawjson"
)

const (
	// maxLate limits the updates that wait for the next run, and maxLateBytes their size. The oldest ones are
	// dropped first.
	maxLate      = 1000
	maxLateBytes = 1 << 20
)

// session is a conversation with the agent. It is a thread with the agent's own session.
type session struct {
	id event.ThreadID
	// idle holds a token while no turn is running. A turn lasts from a prompt to the agent's response.
	idle chan struct{}

	mu      sync.Mutex
	native  string          // the agent's own id for the session
	live    *process        // the process that knows the session by that id; nil: none
	history bool            // updates only repeat what is in the log already
	heard   string          // the user's messages that the agent has repeated so far
	untold  bool            // the agent does not know the conversation and must get it
	answer  json.RawMessage // the agent's answer when the session was created or loaded: modes and options
	wrote   client.Token    // for reads that must see this host's last write to the session
	turn    *turn           // nil while no turn is running
	open    *hold           // the run that gets the updates; nil while none is open

	late      []json.RawMessage // updates that came while no run was open
	lateBytes int
}

// update handles an update of the agent about the session. Only the goroutine that reads from the agent calls
// it.
func (s *session) update(raw json.RawMessage) {
	s.mu.Lock()
	run, history := s.open, s.history
	s.mu.Unlock()
	if run != nil && run.update(raw) {
		return
	}
	if history {
		s.hear(translation.UserText(raw))
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keep(raw)
}

// keep stores an update for the next run.
func (s *session) keep(raw json.RawMessage) {
	s.late = append(s.late, raw)
	s.lateBytes += len(raw)
	for len(s.late) > maxLate || s.lateBytes > maxLateBytes && len(s.late) > 1 {
		s.lateBytes -= len(s.late[0])
		s.late = s.late[1:]
	}
}

// attach gives a run the updates that waited, and all new ones.
func (s *session) attach(run *hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.late {
		run.update(u)
	}
	s.late, s.lateBytes = nil, 0
	s.open = run
}

// detach stops the updates to the open run and returns that run.
func (s *session) detach() *hold {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.open
	s.open = nil
	return run
}

// knows reports whether a process has the session with its current id.
func (s *session) knows(p *process, native string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live == p && s.native == native
}

// repeats sets whether the agent's updates are already in the log. That is so while it loads the session.
func (s *session) repeats(history bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history = history
	if history {
		s.heard = ""
	}
}

// hear records a message of the user that the agent has repeated.
func (s *session) hear(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard += text
	s.heard = s.heard[max(0, len(s.heard)-maxLateBytes):]
}

// repeated reports whether the agent repeated a request while it loaded the session. Differences in line
// breaks do not matter.
func (s *session) repeated(request string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(strings.Join(strings.Fields(s.heard), ""), strings.Join(strings.Fields(request), ""))
}

func (s *session) setUntold(untold bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.untold = untold
}

func (s *session) isUntold() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.untold
}

func (s *session) setOffers(answer json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer = answer
}

// offers returns the agent's answer when it created or loaded the session, without the agent's own id.
func (s *session) offers() json.RawMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal(s.answer, &members) // null has no members
	delete(members, "sessionId")
	raw, err := rawjson.Marshal(members)
	if err != nil {
		panic(err) // it was read from JSON
	}
	return raw
}

func (s *session) setTurn(t *turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn = t
}

func (s *session) presentTurn() *turn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.turn
}

// ready reports whether the agent can get a prompt at once.
func (s *session) ready(p *process, native string) bool {
	return p != nil && len(s.idle) == 1 && s.knows(p, native) && !s.isUntold()
}

func (s *session) setWrote(place client.Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrote = place
}

// fresh returns a read that sees everything that this host has written. It is cheaper than a linearizable
// read, and enough, because nobody else writes while this host has the session.
func (s *session) fresh() client.Read {
	s.mu.Lock()
	defer s.mu.Unlock()
	return client.Read{MinToken: s.wrote, Linearizable: s.wrote == ""}
}

func (s *session) nativeID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.native
}
