package translation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// After a restart, the agent does not know how far its turn had come. This file rebuilds the state of the turn from
// the log, and writes the text that tells the agent about it. That state is in a [Scribe], which translates the agent's updates
// into events: s.waiting has the tool calls without a result, and s.cut those that were interrupted.

// describedCalls is how many interrupted calls the agent is told about.
const describedCalls = 20

// Recall reads an event from the log, which the scribe of an earlier run or host has written. After all events of a turn, s
// knows the turn's calls as that scribe did, also those of the runs before an interrupt.
func (s *Scribe) Recall(raw json.RawMessage) {
	var e loggedEvent
	if json.Unmarshal(raw, &e) != nil {
		return
	}
	if e.Type == "TOOL_CALL_START" {
		s.recallStart(e)
	}
	// An event can contain the agent's original update. Add it to its tool call, as the earlier scribe did.
	var u update
	if json.Unmarshal(updateOf(e), &u) == nil && e.Type != "TOOL_CALL_RESULT" {
		if c := s.recalled(u.ToolCallID); c != nil {
			c.merge(u)
		}
	}
	switch {
	case e.Type == "RUN_STARTED":
		var in Input
		_ = json.Unmarshal(e.Input, &in) // a run without input resumes nothing
		s.lastInterrupt.decision = nil
		if status, payload, ok := in.DecisionOn(s.lastInterrupt.id); ok {
			s.lastInterrupt.decision, _ = PermissionResponse(status, payload, s.lastInterrupt.params) // an invalid decision allows nothing
		}
	case e.Type == "CUSTOM" && e.Name == handedName:
		// The host writes this event before it gives the run's input to the agent. So the decision counts as delivered from here on.
		s.Decided(s.lastInterrupt.decision)
	case e.Type == "RUN_FINISHED", e.Type == "RUN_ERROR":
		s.recallEnd(e)
	default:
		s.recallCallProgress(e)
	}
}

// recallCallProgress applies an event to its tool call, if that call has no result yet.
func (s *Scribe) recallCallProgress(e loggedEvent) {
	c := s.recalled(e.ToolCallID)
	if c == nil {
		return
	}
	switch e.Type {
	case "TOOL_CALL_ARGS":
		c.loggedInput += text(e.Delta)
	case "TOOL_CALL_END":
		c.open = false
	case "TOOL_CALL_RESULT":
		// final says that the result is not provisional.
		c.resultMessageID, c.final = e.MessageID, true
		s.waiting = slices.DeleteFunc(s.waiting, func(w *call) bool { return w == c })
		if e.Metadata.Interrupted {
			s.cut = append(s.cut, c)
		}
	}
}

// recalled returns the call without a result that has this id in the log, or nil.
func (s *Scribe) recalled(id string) *call {
	if i := slices.IndexFunc(s.waiting, func(c *call) bool { return c.id == id }); i >= 0 {
		return s.waiting[i]
	}
	return nil
}

func (s *Scribe) recallStart(e loggedEvent) {
	c := s.recalled(e.ToolCallID)
	if c == nil {
		c = &call{id: e.ToolCallID}
		// An event without the agent's update is of a call that only a permission request has named. Its name stands for the title.
		if absent(e.RawEvent) {
			c.firstTitle = e.ToolCallName
		}
		// After a takeover, the id in the log is <the agent's id>~<epoch>.
		agentID, _, _ := strings.Cut(c.id, "~")
		s.calls[agentID], s.waiting = c, append(s.waiting, c)
	}
	c.open, c.loggedName, c.loggedInput = true, e.ToolCallName, ""
}

// recallEnd reads the end of a run. If the run has ended with an interrupt, that becomes the turn's last interrupt.
func (s *Scribe) recallEnd(e loggedEvent) {
	for _, c := range s.waiting {
		c.open = false
	}
	for _, q := range e.Outcome.Interrupts {
		var p permission
		if json.Unmarshal(q.Metadata.ACP, &p) != nil {
			continue
		}
		s.lastInterrupt = raisedInterrupt{id: q.ID, params: q.Metadata.ACP, call: s.recalled(p.ToolCall.ToolCallID)}
		if c := s.lastInterrupt.call; c != nil {
			c.merge(p.ToolCall)
			c.awaitDecision()
		}
	}
}

// Restart returns the results of the calls that the agent's earlier process has left unfinished. The next process
// can use their ids again.
func (s *Scribe) Restart() []event.Event {
	out := s.Interrupt("host_restarted")
	clear(s.calls)
	return out
}

// CutOff names the interrupted calls that may have had an effect, in a sentence for the agent. It is empty if there
// are none.
func (s *Scribe) CutOff() string {
	var all []string
	for _, c := range s.cut {
		if c.mayHaveRun() {
			all = append(all, c.describe())
		}
	}
	if len(all) == 0 {
		return ""
	}
	older := max(0, len(all)-describedCalls)
	text := "These calls were cut off, and may have taken effect: " + strings.Join(all[older:], ", ")
	if older > 0 {
		text += fmt.Sprintf(" and %d more", older)
	}
	return text + ". "
}

// Continuation returns the prompt for an agent that was restarted during its turn. decision is the decision on the
// turn's last interrupt, or nil. undelivered means that no process of the agent has got this decision.
func (s *Scribe) Continuation(decision json.RawMessage, undelivered bool) string {
	about, c := "", s.lastInterrupt.call
	if c != nil {
		about = " about " + c.describe()
	} else if title := text(fieldsOf(fieldsOf(s.lastInterrupt.params)["toolCall"])["title"]); title != "" {
		about = " about " + title
	}
	if undelivered {
		text := "You asked for permission" + about + ", and were restarted before the answer came. "
		if c != nil && !c.mayHaveRun() {
			text += "That call has not run. "
		}
		return text + "The answer is: " + decisionText(decision, s.lastInterrupt.params) + ". " + s.CutOff() + "Continue with the request."
	}
	text := "You were interrupted by a restart while you worked on the last request. "
	if decision != nil {
		text += "You had asked for permission" + about + ". The answer was: " + decisionText(decision, s.lastInterrupt.params) + ". "
	}
	return text + s.CutOff() + "Look at what is there, then finish the request."
}
