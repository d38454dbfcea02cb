package prompt

import (
	"bytes"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A tool call in a prompt can get its result after the prompt's end, for example when a person has approved it. This file puts such
// results from a later transcript into the prompt.

// withLaterResults replaces each tool result that differs between before and later. Both maps come from [resultsOf]. If a result
// has changed and the conversation ends with a reply, it appends a user message that says so, because providers reject a prompt
// that ends with a reply.
func withLaterResults(groups []messageGroup, before, later map[string]*chat.Message) []messageGroup {
	changed, endsWithReply := false, false
	for _, g := range groups {
		for i, m := range g.messages {
			// The result of a tool that the provider runs itself (providerTool), such as a web search, is part of the reply.
			if m.Role != chat.RoleActivity && !m.Meta.IsTrue("providerTool") {
				endsWithReply = m.Role == chat.RoleAssistant
			}
			if m.Role != chat.RoleTool {
				continue
			}
			key := jsonbytes.KeyOf(m.ToolCallID)
			if newer := later[key]; newer != nil && (!bytes.Equal(newer.Text, before[key].Text) || newer.ErrorText != before[key].ErrorText) {
				g.messages[i], changed = newer, true
			}
		}
	}
	if changed && endsWithReply {
		return append(groups, noteGroup(chat.RoleUser, "[An earlier tool call has now got its result.]"))
	}
	return groups
}

// resultsOf returns the tool results in groups, by the id of their tool call.
func resultsOf(groups []messageGroup) map[string]*chat.Message {
	results := make(map[string]*chat.Message)
	for _, g := range groups {
		for _, m := range g.messages {
			if m.Role == chat.RoleTool {
				results[jsonbytes.KeyOf(m.ToolCallID)] = m
			}
		}
	}
	return results
}
