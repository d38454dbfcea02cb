package projection

import (
	"slices"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A summary replaces the older messages of a chat, but it cannot know the outcome of every tool call in them. Say a call waits for an
// approval while the summary is written, and gets its result afterwards. Such a call is "uncovered". This file finds the messages
// that must stay in the prompt for it. Instructions, which are system and developer messages, stay too.

// survivors returns those of the covered messages, the older ones that the summary is about, that it does not replace: the
// instructions, and the messages with uncovered calls, with their results.
func (s *newestSummary) survivors(covered []*message, abandonedCalls map[string]bool) (instructions, calls []*message) {
	// The id of a call is a raw JSON string, and jsonbytes.KeyOf decodes it.
	isUncovered := func(c *call) bool {
		return s.uncovered[jsonbytes.KeyOf(c.id)] && !abandonedCalls[jsonbytes.KeyOf(c.id)]
	}
	stays := false
	for _, m := range covered {
		if m.role != roleTool { // results follow the message with their call
			stays = slices.ContainsFunc(m.calls, isUncovered)
		}
		if stays {
			calls = append(calls, m)
		} else if m.role == roleSystem || m.role == roleDeveloper {
			instructions = append(instructions, m)
		}
	}
	return instructions, calls
}

// abandonedCalls returns the ids of the uncovered tool calls that need not survive. They are older than the previous summary, and
// have neither a result nor an interrupt. Some frontend tools never get a result, so their calls would otherwise pile up in the
// prompt. msgs are the messages before the summary's event.
func (s *newestSummary) abandonedCalls(msgs []*message) (calls map[string]bool) {
	var withoutResult []string
	for _, m := range msgs {
		for _, c := range m.calls {
			if s.uncovered[jsonbytes.KeyOf(c.id)] {
				withoutResult = append(withoutResult, jsonbytes.KeyOf(c.id))
			}
		}
		if m.role == roleTool { // it follows the message with its call, also if it came later
			withoutResult = slices.DeleteFunc(withoutResult, func(id string) bool { return id == jsonbytes.KeyOf(m.toolCallID) })
		}
		if m.isSummaryActivity() { // a previous summary
			for _, id := range withoutResult {
				put(&calls, id, true)
			}
			withoutResult = nil
		}
	}
	for _, id := range s.interruptCalls {
		delete(calls, id)
	}
	return calls
}

// withWholeReplies returns the survivors with the covered messages that providers require beside them: their reasoning, and the other
// parts of their replies.
func withWholeReplies(covered, survivors []*message) (kept []*message) {
	if len(survivors) == 0 {
		return nil
	}
	survives, steps := make(map[*message]bool), make(map[string]bool)
	for _, m := range survivors {
		survives[m], steps[m.modelStep()] = true, true
	}
	delete(steps, "")
	// A message belongs to the reply of a survivor if it has the same model step. Reasoning without a model step belongs to the
	// next message that is no activity, so it waits here until that message is kept or dropped.
	var reasoning []*message
	stays := false
	for _, m := range covered {
		if m.role != roleTool { // results follow the message with their call
			stays = survives[m] || steps[m.modelStep()]
		}
		switch {
		case stays:
			kept, reasoning = append(append(kept, reasoning...), m), nil
		case m.role == roleReasoning && m.modelStep() == "":
			reasoning = append(reasoning, m)
		case m.role != roleActivity:
			reasoning = nil
		}
	}
	return kept
}

// modelStep returns a value that identifies the model reply to which m belongs, or "". Only the AI SDK adapter stores it.
func (m *message) modelStep() string {
	meta := &m.meta
	if len(m.calls) > 0 {
		meta = &m.calls[0].meta
	}
	return string(scan.Field(meta.get("ai-sdk"), "step"))
}
