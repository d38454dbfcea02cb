package translation

import (
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
)

// This file writes the TOOL_CALL_RESULT of a call. Usually the agent reports the call's end. But if its work on the prompt ends
// first, the call gets a provisional result, which a later report of the agent corrects. s.waiting has the calls without a result.

// end marks a call as final, because the agent has reported its end, and returns its last events. raw is that update, or nil if
// another event contains it.
func (s *Scribe) end(c *call, raw json.RawMessage) []event.Event {
	var out []event.Event
	// Before the first result, the log must have the call's final name and input.
	if c.resultMessageID == "" {
		out = c.writeInput()
	}
	out = append(out, s.result(c, raw))
	*c = call{id: c.id, resultMessageID: c.resultMessageID, final: true} // later updates need only the id
	return out
}

// result removes a call from s.waiting, and returns its TOOL_CALL_RESULT with all the output that it has.
func (s *Scribe) result(c *call, raw json.RawMessage) event.Event {
	// A call that the user has rejected counts as failed, unless the agent says that it has completed.
	wasRejected := c.consent == rejected && c.status != "completed"
	failed := c.status == "failed" || wasRejected
	content := c.output.text(!failed) // without the diffs of a failed call, whose changes were not made
	agentExplainsFailure := c.status == "failed" && len(content) > 0
	if wasRejected && !agentExplainsFailure {
		content = []byte("The user rejected this call.")
	}
	var marks []any
	if failed {
		marks = append(marks, "failed", true)
	}
	// If the user has stopped the agent, a result may be incomplete whatever its status: agents also report a killed command as
	// completed.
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
	s.wasCutOff = true
	out := s.Close()
	for _, c := range slices.Clone(s.waiting) {
		if c.consent == rejected {
			out = append(out, s.result(c, nil))
			continue
		}
		content := []any{"status", "interrupted", "reason", reason}
		// The output so far is included only if the call has begun to run.
		hasBegun := c.status == "in_progress" || len(c.output.terminal) > 0
		if soFar := c.output.text(false); len(soFar) > 0 && hasBegun {
			content = append(content, "output", quoted(soFar))
		}
		s.cut = append(s.cut, c)
		out = append(out, event.Event{Raw: interrupted(c.id, s.resultID(c), object(content...))})
	}
	return out
}

func interrupted(call, message string, content json.RawMessage) json.RawMessage {
	return object("type", "TOOL_CALL_RESULT", "messageId", message, "toolCallId", call, "role", "tool",
		"content", string(content), "metadata", object("interrupted", true))
}
