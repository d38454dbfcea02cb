package translation

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// An agent that speaks the Agent Client Protocol (ACP) sends session/request_permission before it runs a tool. This file
// translates that request into an AG-UI interrupt, and a decision on the interrupt into the response for the agent.
//
// A [Scribe] translates the agent's updates of one run, and knows the tool calls of the turn, which is the work on one prompt.
// In the exported names, Ask means to raise the interrupt, Answer is the decision, and Told is the decision as a prompt.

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

// raisedInterrupt is the last interrupt of a turn.
type raisedInterrupt struct {
	id       string // of the interrupt
	params   json.RawMessage
	call     *call           // nil if the permission request names none
	decision json.RawMessage // from the resuming run's input; only [Scribe.Recall] sets it, when it reads the log
}

// Announce records the call that a permission request is about. An agent need not have sent an update about it.
func (s *Scribe) Announce(params json.RawMessage) []event.Event {
	var p permission
	_ = json.Unmarshal(params, &p) // an invalid permission request is left to the client
	u := p.ToolCall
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
	s.calls[u.ToolCallID].awaitDecision()
	return out
}

// Ask ends the run with an interrupt. It closes everything that is open, and the outcome is an interrupt with
// that id.
func (s *Scribe) Ask(thread event.ThreadID, interrupt string, params json.RawMessage) []event.Event {
	out := s.Announce(params)
	var p permission
	_ = json.Unmarshal(params, &p) // an invalid permission request is left to the client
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
	return append(append(out, s.Close()...), event.Event{Raw: object("type", "RUN_FINISHED", "threadId", string(thread), "runId", string(s.run), "outcome", outcome)})
}

// Asked returns the id of the turn's last interrupt, and the agent's request that has raised it.
func (s *Scribe) Asked() (interrupt string, params json.RawMessage) {
	return s.lastInterrupt.id, s.lastInterrupt.params
}

// Answered changes the call of the last permission request: it marks the call as allowed or rejected. decision is the response
// that the agent gets. A call that has its result already stays as it is.
func (s *Scribe) Answered(decision json.RawMessage) {
	o, ok := chosen(decision, s.lastInterrupt.params)
	if c := s.lastInterrupt.call; ok && c != nil && c.resultMessageID == "" {
		c.consent = allowed
		if strings.HasPrefix(o.Kind, "reject") {
			c.consent = rejected
		}
	}
}

// AskedBy returns the agent's request that led to an interrupt in an outcome. It returns nil if no interrupt
// has that id.
func AskedBy(outcome json.RawMessage, interrupt string) json.RawMessage {
	var e loggedEvent
	_ = json.Unmarshal(outcome, &e.Outcome) // on an error, there is no such interrupt
	for _, q := range e.Outcome.Interrupts {
		if q.ID == interrupt {
			return q.Metadata.ACP
		}
	}
	return nil
}

// CancelledAnswer is the response to a permission request on which nobody will decide.
var CancelledAnswer = json.RawMessage(`{"outcome":{"outcome":"cancelled"}}`)

// errInvalidDecision describes the form of a decision.
var errInvalidDecision = errors.New(`the payload must name one of the options: {"optionId":"…"}, or say {"approved":true} or {"approved":false}`)

var errContradiction = errors.New("the payload refuses the call, but names an option that allows it")

// response is the response to a session/request_permission.
type response struct {
	Outcome struct {
		Outcome  string `json:"outcome"`
		OptionID string `json:"optionId"`
	} `json:"outcome"`
}

// Answer returns the response to the session/request_permission of a resumed interrupt. The payload can be
// that response. Clients that do not know ACP send the option's id, or whether the call is approved. In each form,
// the option must be one that the agent has offered.
// status and payload are those of the interrupt's entry in input.resume, and params is the agent's request.
func Answer(status string, payload, params json.RawMessage) (json.RawMessage, error) {
	if status == "cancelled" {
		return CancelledAnswer, nil
	}
	var given struct {
		Outcome  json.RawMessage `json:"outcome"`
		OptionID string          `json:"optionId"`
		Approved *bool           `json:"approved"`
	}
	_ = json.Unmarshal(payload, &given) // another payload has none of these fields
	denied := deniesCall(payload)
	// The payload is not ACP's response, but {"optionId":…} or {"approved":…}. Convert it.
	if absent(given.Outcome) {
		if given.Approved != nil && given.OptionID == "" {
			given.OptionID = optionFor(*given.Approved, params)
		}
		payload = object("outcome", object("outcome", "selected", "optionId", given.OptionID))
	}
	o, ok := chosen(payload, params)
	if !ok && !IsCancelled(payload) {
		return nil, errInvalidDecision
	}
	if denied && ok && !strings.HasPrefix(o.Kind, "reject") {
		return nil, errContradiction
	}
	return payload, nil
}

// deniesCall reports whether a payload has a field "approved" that means no. Besides false, that is null, 0, "" and "false",
// because forms and databases turn false into these values.
func deniesCall(payload json.RawMessage) bool {
	var approved any
	return json.Unmarshal(fieldsOf(payload)["approved"], &approved) == nil && slices.Contains([]any{false, nil, 0.0, "", "false"}, approved)
}

// optionFor returns the id of the option that allows or rejects. "Once" has precedence over "always".
func optionFor(approved bool, params json.RawMessage) string {
	var p permission
	_ = json.Unmarshal(params, &p) // on an error, there are no options
	wanted := "reject"
	if approved {
		wanted = "allow"
	}
	for _, kind := range []string{wanted + "_once", wanted + "_always"} {
		if i := slices.IndexFunc(p.Options, func(o option) bool { return o.Kind == kind }); i >= 0 {
			return p.Options[i].OptionID
		}
	}
	return ""
}

// chosen returns the option that a response selects.
func chosen(decision, params json.RawMessage) (option, bool) {
	var r response
	var p permission
	_ = json.Unmarshal(params, &p) // on an error, there are no options
	if json.Unmarshal(decision, &r) != nil || r.Outcome.Outcome != "selected" {
		return option{}, false
	}
	i := slices.IndexFunc(p.Options, func(o option) bool { return o.OptionID == r.Outcome.OptionID })
	if i < 0 {
		return option{}, false
	}
	return p.Options[i], true
}

// IsCancelled reports whether a response says that the turn was cancelled before the user decided.
func IsCancelled(decision json.RawMessage) bool {
	var r response
	return json.Unmarshal(decision, &r) == nil && r.Outcome.Outcome == "cancelled"
}

// decisionText returns a decision in words.
func decisionText(decision, params json.RawMessage) string {
	if o, ok := chosen(decision, params); ok {
		return strings.TrimSpace(o.Name + " (" + o.Kind + ")")
	}
	return "cancelled"
}

// Told returns the prompt that tells an agent a decision, if the agent was restarted after its permission request. The prompt
// describes the call only from that request. [Scribe.Continuation] returns a prompt that describes the whole turn.
func Told(decision, params json.RawMessage) string {
	// Let a temporary Scribe see the request, so that it can describe the call. Its events are not needed.
	s := NewScribe("", 1)
	s.Ask("", "", params)
	return s.Continuation(decision, true) // true: the agent has not got this decision yet
}
