package translation

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
)

// Before an ACP agent runs a tool, it sends session/request_permission, with params such as:
//
//	{"toolCall":{"toolCallId":"c1","title":"rm x"},"options":[{"optionId":"yes","name":"Allow","kind":"allow_once"}, …]}
//
// This file translates that request into an AG-UI interrupt, which ends the run. The interrupt has the params in metadata.acp.
// The [Scribe] is the translator of the run, and knows its tool calls. permission_decision.go has the way back.

// permission has the parts of a session/request_permission that the host reads.
type permission struct {
	ToolCall update   `json:"toolCall"`
	Options  []option `json:"options"`
}

type option struct {
	OptionID string `json:"optionId"`
	Name     string `json:"name"`
	Kind     string `json:"kind"`
}

func parsePermission(params json.RawMessage) (p permission) {
	_ = json.Unmarshal(params, &p) // an invalid permission request is left to the client
	return p
}

// raisedInterrupt is the last interrupt of the agent's work on one prompt.
type raisedInterrupt struct {
	id       string // of the interrupt
	params   json.RawMessage
	call     *call           // nil if the permission request names none
	decision json.RawMessage // from the resuming run's input; only [Scribe.Recall] sets it, when it reads the log
}

// Announce returns the events that begin the call of a permission request. An agent need not have sent an update about it.
func (s *Scribe) Announce(params json.RawMessage) []event.Event {
	u := parsePermission(params).ToolCall
	if u.ToolCallID == "" {
		return nil
	}
	var out []event.Event
	u.Status = "pending" // whatever the agent says, the call waits for the decision
	// The request begins a new call if the id is unknown, or if the earlier call with this id has its result already.
	if c := s.calls[u.ToolCallID]; c == nil || c.resultMessageID != "" {
		out = s.begin(u, nil)
	} else {
		c.merge(u)
	}
	// Mark the call as undecided, unless it was allowed before.
	s.calls[u.ToolCallID].awaitDecision()
	return out
}

// RaiseInterrupt returns the events that end the run with the interrupt for a permission request. They close everything that is open.
func (s *Scribe) RaiseInterrupt(thread event.ThreadID, interrupt string, params json.RawMessage) []event.Event {
	out := s.Announce(params)
	p := parsePermission(params)
	fields := []any{"id", interrupt, "reason", "tool_call"}
	c := s.calls[p.ToolCall.ToolCallID]
	if c != nil {
		if c.title != "" {
			fields = append(fields, "message", c.title)
		}
		fields = append(fields, "toolCallId", c.id)
		// After a takeover, a call has another id in the log than in the agent. Clients must see the id of the log.
		if c.id != p.ToolCall.ToolCallID {
			params = withField(params, "toolCall", withField(fieldsOf(params)["toolCall"], "toolCallId", encode(c.id)))
		}
	} else if p.ToolCall.Title != "" {
		fields = append(fields, "message", p.ToolCall.Title)
	}
	s.lastInterrupt = raisedInterrupt{id: interrupt, params: params, call: c}
	ids := make([]string, len(p.Options))
	for i, o := range p.Options {
		ids[i] = o.OptionID
	}
	fields = append(fields,
		"responseSchema", object("type", "object", "properties", object("optionId", object("enum", ids)), "required", []string{"optionId"}),
		"metadata", object("acp", params))
	outcome := object("type", "interrupt", "interrupts", []json.RawMessage{object(fields...)})
	out = append(out, s.Close()...)
	// The last run of the turn has all its tokens.
	end := object("type", "RUN_FINISHED", "threadId", string(thread), "runId", string(s.run), "outcome", outcome, "usage", []usage{})
	return append(out, event.Event{Raw: end})
}

// LastInterrupt returns the id of the turn's last interrupt, and the agent's request that has raised it.
func (s *Scribe) LastInterrupt() (interrupt string, params json.RawMessage) {
	return s.lastInterrupt.id, s.lastInterrupt.params
}

// Decided marks the call of the last permission request as allowed or rejected. decision is the response that the agent gets. A
// call that has its result already stays as it is.
func (s *Scribe) Decided(decision json.RawMessage) {
	o, ok := chosen(decision, s.lastInterrupt.params)
	if c := s.lastInterrupt.call; ok && c != nil && c.resultMessageID == "" {
		c.consent = allowed
		if o.rejects() {
			c.consent = rejected
		}
	}
}
