package prompt

import (
	"slices"

	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file shortens a prompt to its size limit, for runs in which reasoning and files count too ([Packing.Weighed]). It keeps or
// omits whole groups. A [messageGroup] is one message, followed by the results of its tool calls.
//
// Some content is pinned, which means that it is sent even above the limit: the files of the newest user message, and the
// reasoning of the newest group. Pinned content is taken out of its group before the texts are cut. Only its size stays, in
// pinnedChars, and the files are put back afterwards. Files also have a separate budget in bytes.
//
// A prompt is normally made from the transcript. But a model's reply can also be stored as the model has sent it, with its
// reasoning ([export.Reply]). The prompt then has this original instead of the transcript's messages: the reply is "restored".

// fitPrompt returns the groups that a prompt keeps. replies are the replies that the prompt can restore.
func (p Packing) fitPrompt(groups []messageGroup, replies []export.Reply) []messageGroup {
	// [Packing.fit] does the shortening, with the sizes that its first argument measures. A providerWriter measures the messages
	// as text in the provider's format. A promptSizer also counts reasoning, and has an estimate for each binary file.
	w := providerWriter(p.Format)
	if !p.Weighed {
		return p.fit(w, groups)
	}
	s, sized := promptSizer{providerWriter: w}, p.withSentReasoning(groups, replies)
	if currentTurn := sinceUserMessage(sized); len(currentTurn) > 0 {
		s.pinFiles(&currentTurn[0])
		currentTurn[len(currentTurn)-1].pinReasoning()
	}
	kept := p.fit(s, sized)
	for i, g := range kept {
		if g.userMessage != nil {
			kept[i] = g.withFiles()
		}
	}
	return p.withinFileBudget(s, kept, groups)
}

// withSentReasoning returns a copy of the groups for measuring the prompt. In the copy, the field reasoning has only the
// reasoning that restored replies add to the prompt. One reply can span several groups. Its last group gets all its reasoning,
// because keeping that group can restore the whole reply.
func (p Packing) withSentReasoning(groups []messageGroup, replies []export.Reply) []messageGroup {
	// lastGroups has a key for each restored reply. Its value is nil until the backward walk reaches the reply's last group.
	out, lastGroups := slices.Clone(groups), make(map[string]*messageGroup, len(replies))
	for _, a := range replies {
		lastGroups[a.MessageID] = nil
	}
	for i, g := range slices.Backward(groups) {
		out[i].reasoning = nil
		if len(replies) == 0 {
			continue
		}
		for _, id := range g.replyIDs() {
			last, isRestored := lastGroups[id]
			if !isRestored {
				continue
			}
			if last == nil {
				last, lastGroups[id] = &out[i], &out[i]
			}
			for _, m := range g.reasoning {
				// Anthropic's format sends signed reasoning with the group's messages anyway, so restoring does not add it.
				if isExported := p.Format == EnvelopeAnthropic && m.HasProviderData(); !isExported {
					last.reasoning = append(last.reasoning, m)
				}
			}
			break
		}
	}
	return out
}

// replyIDs returns the values of [export.Reply.MessageID] that the group's reply can have.
func (g messageGroup) replyIDs() []string {
	for _, m := range g.messages {
		if m.Role == chat.RoleAssistant {
			return export.ReplyIDsOf(jsonbytes.Decoded(m.ID))
		}
	}
	return nil
}

// pinReasoning pins the reasoning of the newest group, because a provider can reject its calls without their reasoning.
func (g *messageGroup) pinReasoning() {
	g.pinnedChars += g.reasoningChars()
	g.reasoning = nil
}

// pinFiles takes the files out of a user message's group, so that shortening the group cannot remove them. It saves the complete
// message in g.userMessage.
func (s promptSizer) pinFiles(g *messageGroup) {
	parts := g.messages[0].ContentParts()
	if !slices.ContainsFunc(parts, chat.IsAttachment) {
		return
	}
	whole := s.chars(*g)
	g.userMessage, g.messages = g.messages[0], slices.Clone(g.messages)
	g.messages[0] = g.userMessage.WithParts(slices.DeleteFunc(parts, chat.IsAttachment))
	g.pinnedChars += whole - s.chars(*g)
}

// withFiles undoes [promptSizer.pinFiles]. If the texts were cut, the first text part gets what remains of all of them.
func (g messageGroup) withFiles() messageGroup {
	whole := g.userMessage
	if cut := g.messages[0]; cut.Kind == chat.ContentText {
		parts, text := whole.ContentParts(), cut.Text
		for i, part := range parts {
			if !chat.IsAttachment(part) {
				parts[i], text = chat.TextPart(jsonbytes.WithQuotes(text)), nil
			}
		}
		whole = whole.WithParts(parts)
	}
	g.messages = append([]*chat.Message{whole}, g.messages[1:]...)
	return g
}

// withinFileBudget replaces the oldest files by short texts that name them, until the other files fit into [maxFileBytes].
//
// It never replaces the files of the newest user message. Nor does it replace the files that the older rules would keep, which
// apply without [Packing.Weighed]. Some providers accept more than the budget, and their chats must not lose these files. all
// has the groups before the prompt was shortened.
func (p Packing) withinFileBudget(s promptSizer, kept, all []messageGroup) []messageGroup {
	excess := total(kept, s.fileBytes) - maxFileBytes
	if excess <= 0 {
		return kept
	}
	protected := make(map[string]bool)
	for _, g := range p.fit(s.providerWriter, all) {
		for _, m := range g.messages {
			if m.Kind == chat.ContentJSON { // a list of content parts, which can include files
				protected[m.ID] = true
			}
		}
	}
	for i, g := range kept {
		kept[i] = g.withFileNotes(func(m *chat.Message, f export.File) bool {
			if excess <= 0 || g.userMessage != nil || protected[m.ID] || f.Bytes() == 0 || !s.sends(f) {
				return false
			}
			excess -= f.Bytes()
			return true
		})
	}
	return kept
}
