package translation

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// This file builds the events that end a run: RUN_FINISHED and RUN_ERROR. It also has the mark acp.handed. A [Scribe] translates
// the ACP updates of one run into AG-UI events. Its method Close ends what is open. Interrupt also gives each unfinished tool
// call a result that says so.

// Finish ends the run with the agent's response to session/prompt.
func (s *Scribe) Finish(thread event.ThreadID, response json.RawMessage) []event.Event {
	var r struct {
		StopReason string `json:"stopReason"`
	}
	_ = json.Unmarshal(response, &r) // a response without a reason counts as a success
	// The user has stopped the turn, but the agent has responded with another reason. The turn still ends as cancelled.
	if s.stopped && r.StopReason != "cancelled" {
		if r.StopReason = "cancelled"; fieldsOf(response) == nil {
			response = object()
		}
		response = withField(response, "stopReason", encode(r.StopReason))
	}
	fields := []any{"type", "RUN_FINISHED", "threadId", string(thread), "runId", string(s.run)}
	var out []event.Event
	switch {
	case r.StopReason == "cancelled":
		out = s.Interrupt("cancelled")
		fields = append(fields, "outcome", object("type", "cancelled"))
	case s.broken:
		// The agent has reported a failure in a status (see readCodexStatus). Its last text describes the error.
		return s.Fail("agent_failed", errors.New(cmp.Or(strings.TrimSpace(text(s.lastText)), "the agent reported an error")))
	default:
		out = s.Close()
	}
	// Give a result to each tool call that still has none. Otherwise an AG-UI client would wait for it.
	for _, c := range slices.Clone(s.waiting) {
		out = append(out, s.result(c, nil))
	}
	if !absent(response) {
		fields = append(fields, "result", response)
	}
	fields = append(fields, s.usageFields(response)...)
	return append(out, event.Event{Raw: object(fields...)})
}

// readCodexStatus reads the status that Codex sends in _meta. When its model fails, Codex sends the error as a text and
// responds to the prompt with end_turn. Only this status tells the error from a reply.
func (s *Scribe) readCodexStatus(meta json.RawMessage) {
	var m struct {
		Codex struct{ ThreadStatus struct{ Type string } }
	}
	_ = json.Unmarshal(meta, &m) // _meta can have any form
	switch m.Codex.ThreadStatus.Type {
	case "systemError":
		s.broken = true
	case "active":
		s.broken = false
	}
}

// Fail ends the run with an error. An error from the agent is kept completely, for the client that waits for
// the response.
func (s *Scribe) Fail(code string, err error) []event.Event {
	fields := []any{"type", "RUN_ERROR", "message", err.Error(), "code", code}
	if agentErr, ok := errors.AsType[*jsonrpc.Error](err); ok {
		fields = []any{"type", "RUN_ERROR", "message", explain(agentErr), "code", code, "rawEvent", agentErr}
	}
	out := s.Interrupt(code)
	fields = append(fields, s.usageFields(nil)...)
	return append(out, event.Event{Raw: object(fields...)})
}

// explain returns the message of an agent's error. Many agents say only "Internal error" there, and put the cause
// into the data.
func explain(e *jsonrpc.Error) string {
	data := fieldsOf(e.Data)
	cause := cmp.Or(text(e.Data), text(data["details"]), text(data["message"]))
	if strings.Contains(e.Message, cause) {
		return e.Message
	}
	return e.Message + ": " + cause
}

// WholeRun returns a run that begins and ends in one append. input can be nil.
func WholeRun(thread event.ThreadID, run, parent event.RunID, input json.RawMessage, cancelled bool, content ...event.Event) []event.Event {
	first := []any{"type", "RUN_STARTED", "threadId", string(thread), "runId", string(run), "parentRunId", string(parent)}
	if input != nil {
		first = append(first, "input", input)
	}
	last := []any{"type", "RUN_FINISHED", "threadId", string(thread), "runId", string(run)}
	if cancelled {
		last = append(last, "outcome", object("type", "cancelled"))
	}
	return slices.Concat(events(object(first...)), content, events(object(last...)))
}

const handedName = "acp.handed"

// Handed returns the mark that the agent is about to get the run's input. If the mark is missing, the input
// can be sent again. native is the agent's own id of the session.
func Handed(native string) event.Event {
	return event.Event{Raw: object("type", "CUSTOM", "name", handedName, "value", object("session", native))}
}

// IsHanded reports whether an event is that mark.
func IsHanded(raw json.RawMessage) bool {
	var e loggedEvent
	return json.Unmarshal(raw, &e) == nil && e.Type == "CUSTOM" && e.Name == handedName
}
