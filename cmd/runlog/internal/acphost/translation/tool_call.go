package translation

import (
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event"
)

// This file translates ACP's updates of a tool call into the TOOL_CALL_* events of AG-UI. In ACP, any update can change the name,
// the input and the output. AG-UI wants START, ARGS, END and RESULT in this order. So the translator, a [Scribe], sums up the
// updates in a [call], and writes the input only when it seems complete:
//
//	tool_call         pending, title "Read"         TOOL_CALL_START
//	tool_call_update  pending, input {"path":"a"}   RAW, which only stores the update
//	tool_call_update  in_progress                   TOOL_CALL_ARGS, TOOL_CALL_END, RAW
//	tool_call_update  completed, with output        TOOL_CALL_RESULT (tool_call_result.go)

// toolCall returns the events of a tool_call or a tool_call_update.
func (s *Scribe) toolCall(u update, raw json.RawMessage) []event.Event {
	c := s.calls[u.ToolCallID]
	if beginsCall(u, c) {
		return s.begin(u, raw)
	}
	// Clients get the stored update, so it must have the id that the call has in the log.
	id := s.newCallID(u.ToolCallID)
	if c != nil {
		id = c.id
	}
	if id != u.ToolCallID {
		raw = withField(raw, "toolCallId", encode(id))
	}
	// The call is unknown, or the agent has reported its end already. The update is only stored.
	if c == nil || c.final {
		return events(rawEvent(raw))
	}
	c.merge(u)
	if finished(u.Status) {
		return s.end(c, raw)
	}
	return append(c.progress(), event.Event{Raw: rawEvent(raw)})
}

// beginsCall reports whether an update begins a new call. known is the last call with the same id, or nil.
func beginsCall(u update, known *call) bool {
	if u.ToolCallID == "" {
		return false
	}
	if u.Kind == "tool_call" {
		return known == nil || known.resultMessageID != "" // after a result, the id begins another call
	}
	// A tool_call_update begins an unknown call if it says enough.
	return known == nil && (u.Title != "" || u.Name != "" || hasValue(u.RawInput) || finished(u.Status))
}

// begin starts a call. The START event contains the update, even if the update has more than the start. raw is nil
// for a call that the agent has only named in a permission request.
func (s *Scribe) begin(u update, raw json.RawMessage) []event.Event {
	c := &call{id: s.newCallID(u.ToolCallID)}
	if c.id != u.ToolCallID {
		raw = withField(raw, "toolCallId", encode(c.id))
	}
	c.merge(u)
	s.calls[u.ToolCallID] = c
	s.waiting = append(s.waiting, c)           // until it has its result
	out := append(s.EndSpeech(), c.start(raw)) // a call ends the open text or reasoning message
	if finished(u.Status) {
		return append(out, s.end(c, nil)...)
	}
	return append(out, c.progress()...)
}

// newCallID returns the id of a new call in the log. After a takeover, the agent may have a new session, and may then use the same
// ids again. So from a run's second lease on, the id gets the suffix ~<epoch>.
func (s *Scribe) newCallID(id string) string {
	if s.epoch.Leases() <= 1 || id == "" {
		return id
	}
	return fmt.Sprintf("%s~%d", id, s.epoch)
}

func finished(status string) bool { return status == "completed" || status == "failed" }

// start marks the call as open in the log, and returns its TOOL_CALL_START. raw is the update that the event contains, or nil.
func (c *call) start(raw json.RawMessage) event.Event {
	c.open, c.loggedName = true, c.displayName()
	return event.Event{Raw: eventWithUpdate(raw, "type", "TOOL_CALL_START", "toolCallId", c.id, "toolCallName", c.loggedName)}
}

// progress writes the input when the call begins to run, and returns these events. With the status pending, the input can still
// grow.
func (c *call) progress() []event.Event {
	if c.open && c.status == "in_progress" && c.input != nil {
		return c.writeInput()
	}
	return nil
}

// writeInput makes the log have the call's present name and input. If they have changed since they were written, the call
// starts again, which replaces them.
func (c *call) writeInput() []event.Event {
	var out []event.Event
	name, input := c.displayName(), c.arguments()
	// c.open says that the log has the call's START, but not yet its END.
	switch {
	case !c.open && name == c.loggedName && input == c.loggedInput:
		return nil
	case !c.open:
		// The call was written completely, but has changed since.
		out = append(out, c.start(nil))
	case name != c.loggedName:
		// The START in the log has an outdated name.
		out = append(out, EndCall(c.id), c.start(nil))
	}
	end := EndCall(c.id)
	if c.title != "" && c.title != name {
		end.Raw = object("type", "TOOL_CALL_END", "toolCallId", c.id, "metadata", object("title", c.title))
	}
	c.open, c.loggedInput = false, input
	return append(out, event.Event{Raw: object("type", "TOOL_CALL_ARGS", "toolCallId", c.id, "delta", input)}, end)
}

// EndCall closes the input of a call.
func EndCall(id string) event.Event {
	return event.Event{Raw: object("type", "TOOL_CALL_END", "toolCallId", id)}
}

// eventWithUpdate returns an event that contains an update for ACP clients, if there is one.
func eventWithUpdate(update json.RawMessage, fields ...any) json.RawMessage {
	if update != nil {
		fields = append(fields, "rawEvent", update)
	}
	return object(fields...)
}
