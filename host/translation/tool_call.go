package translation

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
)

// This file translates ACP's tool_call and tool_call_update into the TOOL_CALL_* events of AG-UI. In ACP, any update can change
// the name, the input and the output of a call. AG-UI wants START, ARGS, END and RESULT in this order. So the translator
// ([Scribe]) sums up the updates in a [call], and writes the input only when it seems complete. Updates that cause no other event
// are stored as RAW events. A turn is the agent's work on one prompt.

// toolCall returns the events of a tool_call or a tool_call_update.
func (s *Scribe) toolCall(u update, raw json.RawMessage) []event.Event {
	c := s.calls[u.ToolCallID]
	// A tool_call_update with an unknown id also begins a call, if it says enough: a title, a name, an input or the end.
	begins := c == nil && (u.Title != "" || u.Name != "" || hasValue(u.RawInput) || finished(u.Status))
	if u.Kind == "tool_call" {
		begins = c == nil || c.resultMessageID != "" // after a result, the id begins another call
	}
	if begins && u.ToolCallID != "" {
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

// begin starts a call. The START event contains the update, even if the update has more than the start. raw is nil
// for a call that the agent has only named in a permission request.
func (s *Scribe) begin(u update, raw json.RawMessage) []event.Event {
	c := &call{id: s.newCallID(u.ToolCallID)}
	if c.id != u.ToolCallID {
		raw = withField(raw, "toolCallId", encode(c.id))
	}
	c.merge(u)
	// s.waiting has the calls without a result. EndSpeech ends the open text or reasoning message.
	s.calls[u.ToolCallID], s.waiting = c, append(s.waiting, c)
	out := append(s.EndSpeech(), c.start(raw))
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

// end marks a call as final, because the agent has reported its end, and returns its last events. raw is that update, or nil if
// another event contains it. If the call's turn has ended first, the call has a provisional result already, which is now
// corrected.
func (s *Scribe) end(c *call, raw json.RawMessage) []event.Event {
	var out []event.Event
	if c.resultMessageID == "" {
		out = c.writeInput()
	}
	out = append(out, s.result(c, raw))
	*c = call{id: c.id, resultMessageID: c.resultMessageID, final: true} // later updates need only the id
	return out
}

// result removes a call from s.waiting, and returns its TOOL_CALL_RESULT with all the output that it has.
func (s *Scribe) result(c *call, raw json.RawMessage) event.Event {
	// c.consent is the user's decision on the call's permission request, which [Scribe.Answered] records. A rejected call counts
	// as failed, unless the agent says that it has completed. Its result says that it was rejected, unless the agent has
	// reported the failure with a text of its own.
	failed := c.status == "failed" || c.consent == rejected && c.status != "completed"
	content := c.output.text(!failed) // without the diffs of a failed call, whose changes were not made
	if failed && c.consent == rejected && (c.status != "failed" || len(content) == 0) {
		content = []byte("The user rejected this call.")
	}
	var marks []any
	if failed {
		marks = append(marks, "failed", true)
	}
	// If the user has stopped the turn ([Scribe.Stop]), a result may be incomplete whatever its status: agents also report a
	// killed command as completed.
	if s.stopped && c.mayHaveRun() {
		marks = append(marks, "interrupted", true)
	}
	fields := []any{"type", "TOOL_CALL_RESULT", "messageId", s.resultID(c), "toolCallId", c.id, "role", "tool", "content", quoted(content)}
	if marks != nil {
		fields = append(fields, "metadata", object(marks...))
	}
	return event.Event{Raw: eventWithUpdate(raw, fields...)}
}

// resultID returns the message id of a call's result. The first time, it creates the id and removes the call from s.waiting.
func (s *Scribe) resultID(c *call) string {
	if c.resultMessageID == "" {
		c.resultMessageID = s.nextID("TOOL")
		s.waiting = slices.DeleteFunc(s.waiting, func(w *call) bool { return w == c })
	}
	return c.resultMessageID
}

// Interrupt ends the open message and the inputs of calls, and adds a result to each call that has none. It lists the interrupted
// calls in s.cut, so that the agent can be told about them after a restart.
func (s *Scribe) Interrupt(reason string) []event.Event {
	out := s.Close()
	for _, c := range slices.Clone(s.waiting) {
		if c.consent == rejected {
			out = append(out, s.result(c, nil))
			continue
		}
		content := []any{"status", "interrupted", "reason", reason}
		// Include the output so far only if the call has begun to run: its status says so, or it has written to its terminal.
		if soFar := c.output.text(false); len(soFar) > 0 && (c.status == "in_progress" || len(c.output.terminal) > 0) {
			content = append(content, "output", quoted(soFar))
		}
		s.cut = append(s.cut, c)
		out = append(out, event.Event{Raw: interrupted(c.id, s.resultID(c), object(content...))})
	}
	return out
}

// Interrupted returns the result of an interrupted call. The call may have had an effect.
func Interrupted(call, message, reason string) json.RawMessage {
	return interrupted(call, message, object("status", "interrupted", "reason", reason))
}

func interrupted(call, message string, content json.RawMessage) json.RawMessage {
	return object("type", "TOOL_CALL_RESULT", "messageId", message, "toolCallId", call, "role", "tool",
		"content", string(content), "metadata", object("interrupted", true))
}

// eventWithUpdate returns an event that contains an update for ACP clients, if there is one.
func eventWithUpdate(update json.RawMessage, fields ...any) json.RawMessage {
	if update != nil {
		fields = append(fields, "rawEvent", update)
	}
	return object(fields...)
}
