package translation

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/runlog/runlog/event"
)

// maxKnownCalls is how many calls of earlier turns a [Scribe] remembers.
const maxKnownCalls = 1000

// Scribe translates the ACP updates of one run into AG-UI events. It keeps track of the open message, and of the tool calls of the
// turn. A turn is the agent's work on one prompt, and has a further run after each permission request. Such a
// request ends its run with an interrupt.
//
// ACP clients must later get the same updates again ([Reader]). So an event carries the original update in its field rawEvent,
// unless the update can be rebuilt from the event.
//
// Other files fill and read some of the fields. lastInterrupt is the newest permission request, against which its decision is
// read. cut lets a restarted agent be told which of its calls may have had an effect.
type Scribe struct {
	run           event.RunID
	epoch         event.Epoch
	ids           int // how many message ids were made
	message       openMessage
	calls         map[string]*call // by the agent's id
	waiting       []*call          // calls without a result, in the order of their start
	cut           []*call          // calls that were interrupted
	lastInterrupt raisedInterrupt
	stopped       bool  // the user has stopped the turn
	used          usage // the sum of what the chunks of the turn have reported. Qwen Code reports its tokens only there
	wasCutOff     bool  // the agent's work in this turn was stopped or has failed, so its last call has no counts
	owesUsage     bool  // an earlier run of the turn has left its tokens to the last one

	broken   bool            // the agent has reported an error outside its response: see readCodexStatus
	lastText json.RawMessage // the last chunk, which then describes the error
}

// openMessage is the open text or thought. Its id is empty if none is open.
type openMessage struct {
	kind    string // TEXT_MESSAGE or REASONING_MESSAGE
	id      string
	agentID string // the agent's own id for the message, if it has one
}

// NewScribe returns a scribe for a run with that epoch.
func NewScribe(run event.RunID, epoch event.Epoch) *Scribe {
	return &Scribe{run: run, epoch: epoch, calls: map[string]*call{}}
}

// Continue returns the scribe for the run that continues the same turn. Calls without a result get their
// results there.
func (s *Scribe) Continue(run event.RunID, epoch event.Epoch) *Scribe {
	next := NewScribe(run, epoch)
	next.calls, next.waiting, next.lastInterrupt, next.stopped, next.used = s.calls, s.waiting, s.lastInterrupt, s.stopped, s.used
	next.wasCutOff, next.owesUsage = s.wasCutOff, true
	return next
}

// Next returns the scribe for the first run of the next turn. A call that has outlived its turn can still report its
// end there.
func (s *Scribe) Next(run event.RunID, epoch event.Epoch) *Scribe {
	next := NewScribe(run, epoch)
	for id, c := range s.calls {
		// Keep the calls that have a result, which a late report can correct. If there are too many calls, forget all of them.
		if c.resultMessageID != "" && len(s.calls) <= maxKnownCalls {
			next.calls[id] = c
		}
	}
	return next
}

// Stop records that the user has stopped the turn. It then ends as cancelled, whatever the agent responds.
func (s *Scribe) Stop() { s.stopped = true }

// Busy reports whether a call has no result yet.
func (s *Scribe) Busy() bool { return len(s.waiting) > 0 }

// update has the fields of an update that the scribe reads. rawEvent keeps all the others.
type update struct {
	Kind       string          `json:"sessionUpdate"`
	MessageID  string          `json:"messageId"`
	Content    json.RawMessage `json:"content"`
	ToolCallID string          `json:"toolCallId"`
	Name       string          `json:"name"`
	Title      string          `json:"title"`
	ToolKind   string          `json:"kind"`
	Status     string          `json:"status"`
	RawInput   json.RawMessage `json:"rawInput"`
	RawOutput  json.RawMessage `json:"rawOutput"`
	Locations  json.RawMessage `json:"locations"`
	Meta       json.RawMessage `json:"_meta"`
}

// Update returns the events of one update. Only one of them represents the update for [Reader], so that a client gets it once.
// A chunk of a user's message gives no event, because an agent sends it only when it repeats the history of a loaded session.
func (s *Scribe) Update(raw json.RawMessage) []event.Event {
	var u update
	if json.Unmarshal(raw, &u) != nil {
		return events(rawEvent(raw))
	}
	switch u.Kind {
	case "agent_message_chunk":
		if u.Meta != nil {
			s.used.add(u.Meta)
		}
		return s.chunk("TEXT_MESSAGE", u, raw)
	case "agent_thought_chunk":
		return s.chunk("REASONING_MESSAGE", u, raw)
	case "user_message_chunk":
		return nil
	case "tool_call", "tool_call_update":
		return s.toolCall(u, raw)
	case "plan":
		return events(s.plan(raw))
	case "session_info_update":
		s.readCodexStatus(u.Meta) // the agent Codex reports the failure of its model here
	}
	return events(rawEvent(raw))
}

// Subject is what an update is about.
type Subject uint8

// The subjects of updates.
const (
	AboutSession Subject = iota // commands, settings, the title, usage, and unknown updates
	AboutWork                   // messages, thoughts, calls and plans of the agent
	AboutUser                   // a message of the user, which a loaded session repeats
)

// SubjectOf returns what an update is about, and the name of its kind.
func SubjectOf(raw json.RawMessage) (Subject, string) {
	var u struct {
		Kind string `json:"sessionUpdate"`
	}
	_ = json.Unmarshal(raw, &u) // on an error, the kind is unknown
	switch u.Kind {
	case "agent_message_chunk", "agent_thought_chunk", "tool_call", "tool_call_update", "plan":
		return AboutWork, u.Kind
	case "user_message_chunk":
		return AboutUser, u.Kind
	}
	return AboutSession, u.Kind
}

// chunk adds to the open message, or begins a new one.
func (s *Scribe) chunk(kind string, u update, raw json.RawMessage) []event.Event {
	var content map[string]json.RawMessage
	if json.Unmarshal(u.Content, &content) != nil || text(content["type"]) != "text" || !isString(content["text"]) {
		// The chunk is no text, but for example a picture. It is stored whole in a CUSTOM event.
		return append(s.EndSpeech(), event.Event{Raw: object("type", "CUSTOM", "name", "acp.content", "value", raw)})
	}
	var out []event.Event
	s.lastText = content["text"]
	if s.message.kind != kind || s.message.agentID != u.MessageID {
		out = s.EndSpeech()
		s.message = openMessage{kind: kind, id: s.nextID(kind), agentID: u.MessageID}
		out = append(out, event.Event{Raw: object("type", kind+"_START", "messageId", s.message.id, "role", role(kind))})
	}
	fields := []any{"type", kind + "_CONTENT", "messageId", s.message.id, "delta", content["text"]}
	// A plain chunk has two fields (sessionUpdate and content), and its content has two (type and text). It can be rebuilt from the
	// event. With any further field, the event must carry the whole update.
	if len(content) > 2 || len(fieldsOf(raw)) > 2 {
		fields = append(fields, "rawEvent", raw)
	}
	return append(out, event.Event{Raw: object(fields...)})
}

func role(kind string) string {
	if kind == "REASONING_MESSAGE" {
		return "reasoning"
	}
	return "assistant"
}

// nextID returns the id of the next message. In epoch 2 of run abc, a third message gets "abc-m2.3", or "abc-r2.3" if it is a
// thought. [EndMessage] tells the two kinds apart by that letter.
func (s *Scribe) nextID(kind string) string {
	letter := "m"
	if kind == "REASONING_MESSAGE" {
		letter = "r"
	}
	s.ids++
	return fmt.Sprintf("%s-%s%d.%d", s.run, letter, s.epoch, s.ids)
}

// EndMessage closes a message that an earlier host left open.
func EndMessage(run event.RunID, id string) event.Event {
	kind := "TEXT_MESSAGE"
	if strings.HasPrefix(id, string(run)+"-r") {
		kind = "REASONING_MESSAGE"
	}
	return event.Event{Raw: object("type", kind+"_END", "messageId", id)}
}

// EndSpeech closes the open message, so that the next chunk begins another one.
func (s *Scribe) EndSpeech() []event.Event {
	if s.message.id == "" {
		return nil
	}
	end := object("type", s.message.kind+"_END", "messageId", s.message.id)
	s.message = openMessage{}
	return events(end)
}

func (s *Scribe) plan(raw json.RawMessage) json.RawMessage {
	fields := fieldsOf(raw)
	entries := fields["entries"]
	if absent(entries) {
		entries = json.RawMessage("[]")
	}
	out := []any{"type", "ACTIVITY_SNAPSHOT", "messageId", string(s.run) + "-plan", "activityType", "PLAN", "replace", true, "content", object("entries", entries)}
	// Only an update with exactly the fields sessionUpdate and entries can be rebuilt from the event.
	if len(fields) != 2 || absent(fields["entries"]) {
		out = append(out, "rawEvent", raw)
	}
	return object(out...)
}

// Close closes everything that is open: the message, and the input of calls.
func (s *Scribe) Close() []event.Event {
	out := s.EndSpeech()
	for _, c := range s.waiting {
		out = append(out, c.writeInput()...)
	}
	return out
}

func rawEvent(raw json.RawMessage) json.RawMessage {
	return object("type", "RAW", "event", raw, "source", "acp")
}

func events(raw ...json.RawMessage) []event.Event {
	out := make([]event.Event, len(raw))
	for i, r := range raw {
		out[i] = event.Event{Raw: r}
	}
	return out
}

func fieldsOf(raw json.RawMessage) map[string]json.RawMessage {
	var m map[string]json.RawMessage
	_ = json.Unmarshal(raw, &m) // a value that is not an object has no fields
	return m
}

// withField returns the object with one field replaced.
func withField(raw json.RawMessage, name string, value json.RawMessage) json.RawMessage {
	m := fieldsOf(raw)
	if m == nil {
		return raw
	}
	m[name] = value
	return encode(m)
}
