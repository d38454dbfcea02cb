package prompt

import (
	"slices"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A summary replaces the older messages of a chat, but it cannot know the outcome of every tool call in them. Say a call waits for an
// approval while the summary is written, and gets its result afterwards. Such a call is "uncovered". This file finds the messages
// that must stay in the prompt for it. Instructions, which are system and developer messages, stay too.

// survivorsOf returns those of the covered messages, the older ones that the summary is about, that it does not replace: the
// instructions, and the messages with uncovered calls, with their results.
func survivorsOf(s *projection.NewestSummary, covered []*chat.Message, abandonedCalls map[string]bool) (instructions, calls []*chat.Message) {
	// The id of a call is a raw JSON string, and jsonbytes.KeyOf decodes it.
	isUncovered := func(c *chat.ToolCall) bool {
		return s.Uncovered[jsonbytes.KeyOf(c.ID)] && !abandonedCalls[jsonbytes.KeyOf(c.ID)]
	}
	stays := false
	for _, m := range covered {
		if m.Role != chat.RoleTool { // results follow the message with their call
			stays = slices.ContainsFunc(m.Calls, isUncovered)
		}
		if stays {
			calls = append(calls, m)
		} else if m.Role == chat.RoleSystem || m.Role == chat.RoleDeveloper {
			instructions = append(instructions, m)
		}
	}
	return instructions, calls
}

// abandonedCalls returns the ids of the uncovered tool calls that need not survive. They are older than the previous summary, and
// have neither a result nor an interrupt. Some frontend tools never get a result, so their calls would otherwise pile up in the
// prompt. msgs are the messages before the summary's event.
func abandonedCalls(s *projection.NewestSummary, msgs []*chat.Message) (calls map[string]bool) {
	var withoutResult []string
	for _, m := range msgs {
		for _, c := range m.Calls {
			if s.Uncovered[jsonbytes.KeyOf(c.ID)] {
				withoutResult = append(withoutResult, jsonbytes.KeyOf(c.ID))
			}
		}
		if m.Role == chat.RoleTool { // it follows the message with its call, also if it came later
			withoutResult = slices.DeleteFunc(withoutResult, func(id string) bool { return id == jsonbytes.KeyOf(m.ToolCallID) })
		}
		if isSummaryActivity(m) { // a previous summary
			for _, id := range withoutResult {
				if calls == nil {
					calls = make(map[string]bool)
				}
				calls[id] = true
			}
			withoutResult = nil
		}
	}
	for _, id := range s.InterruptCalls {
		delete(calls, id)
	}
	return calls
}

// withWholeReplies returns the survivors with the covered messages that providers require beside them: their reasoning, and the other
// parts of their replies.
func withWholeReplies(covered, survivors []*chat.Message) (kept []*chat.Message) {
	if len(survivors) == 0 {
		return nil
	}
	survives, steps := make(map[*chat.Message]bool), make(map[string]bool)
	for _, m := range survivors {
		survives[m], steps[modelStepOf(m)] = true, true
	}
	delete(steps, "")
	// A message belongs to the reply of a survivor if it has the same model step. Reasoning without a model step belongs to the
	// next message that is no activity, so it waits here until that message is kept or dropped.
	var reasoning []*chat.Message
	stays := false
	for _, m := range covered {
		if m.Role != chat.RoleTool { // results follow the message with their call
			stays = survives[m] || steps[modelStepOf(m)]
		}
		switch {
		case stays:
			kept, reasoning = append(append(kept, reasoning...), m), nil
		case m.Role == chat.RoleReasoning && modelStepOf(m) == "":
			reasoning = append(reasoning, m)
		case m.Role != chat.RoleActivity:
			reasoning = nil
		}
	}
	return kept
}

// modelStepOf returns a value that identifies the model reply to which m belongs, or "". Only the AI SDK adapter stores it.
func modelStepOf(m *chat.Message) string {
	meta := &m.Meta
	if len(m.Calls) > 0 {
		meta = &m.Calls[0].Meta
	}
	return string(scan.Field(meta.Get("ai-sdk"), "step"))
}
