package prompt

import (
	"fmt"
	"slices"

	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
)

// A note is a short text that runlog adds to a model's prompt. Many models require that user and assistant alternate, and the
// notes must keep that order. A shortened prompt can look like this:
//
//	user       [60 older messages of this conversation are left out.]    the omission note
//	assistant  Understood.
//	user       What is the weather?
//	assistant  (a placeholder, because this reply is missing)
//	user       Hello?
//
// This file adds the omission note. [export.Convert] inserts the placeholders later, so this file only reserves room for them. A
// [messageGroup] is one message, followed by the results of its tool calls.

// withOmissionNote inserts the omission note where the messages are missing: after the instructions and the summary, and before
// the other groups. The note is not a system message, because programs add their own, and many models accept only one. Its role
// depends on its neighbours, so that user and assistant still alternate.
func withOmissionNote(groups []messageGroup, omitted int) []messageGroup {
	at := slices.IndexFunc(groups, func(g messageGroup) bool { return !g.staysFirst() })
	// No message of the conversation has fitted. The client packages recognise that by a system note, and report an error.
	if at < 0 {
		return withSystemOmissionNote(groups, omitted)
	}
	note := "[" + omissionText(omitted) + "]"
	switch {
	case slices.ContainsFunc(groups[:at], messageGroup.isSummary):
		// The summary is a user message, so the note takes the assistant's turn.
		return slices.Insert(groups, at, noteGroup(chat.RoleAssistant, note))
	case groups[at].messages[0].Role == chat.RoleUser:
		// The user must begin, and the next message is the user's too. So a short reply separates it from the note.
		return slices.Insert(groups, at, noteGroup(chat.RoleUser, note), noteGroup(chat.RoleAssistant, "Understood."))
	}
	// The kept messages begin with a reply, so the note takes the user's turn before it.
	return slices.Insert(groups, at, noteGroup(chat.RoleUser, note))
}

// withSystemOmissionNote puts the omission note first, as a system message. It is for output whose roles need not alternate.
func withSystemOmissionNote(groups []messageGroup, omitted int) []messageGroup {
	return append([]messageGroup{noteGroup(chat.RoleSystem, omissionText(omitted))}, groups...)
}

func omissionText(omitted int) string {
	return fmt.Sprintf("%d older messages of this conversation are left out.", omitted)
}

// noteGroup returns a group with one text message in the given role.
func noteGroup(from chat.Role, text string) messageGroup {
	note := &chat.Message{Role: from}
	note.SetText(text)
	return messageGroup{messages: []*chat.Message{note}}
}

// reserveAlternationNotes reserves room for each placeholder that [export.Options.Alternate] may insert. It adds the size of one
// placeholder, [export.SilenceChars], to the group that the placeholder would follow.
//
// It also gives each blank user message a text. Otherwise the conversion would drop that message, and the prompt could end with a
// reply, which providers reject.
func reserveAlternationNotes(groups []messageGroup) {
	// The latest group that ends with a user message or a tool result, as long as no reply has followed it.
	var awaitsReply *messageGroup
	for i := range groups {
		g := &groups[i]
		m := g.messages[len(g.messages)-1]
		if m.Role == chat.RoleUser && m.IsBlank() {
			m.SetText("[An empty message.]")
		}
		switch {
		case m.Role == chat.RoleUser, m.Role == chat.RoleActivity && m.Kind != chat.ContentNone:
			// This is a user message, or an activity with a picture, which is sent as a user message. If the previous group still
			// has no reply, a placeholder goes between the two.
			if awaitsReply != nil {
				awaitsReply.noteChars += export.SilenceChars
			}
			awaitsReply = g
		case m.Role == chat.RoleTool:
			// A result of the kind chat.ContentJSON is a list of content parts, which can include attachments. Most formats move those
			// into an extra user message after the results, and a placeholder goes before that message.
			if slices.ContainsFunc(g.messages, func(m *chat.Message) bool { return m.Kind == chat.ContentJSON }) {
				g.noteChars += export.SilenceChars
			}
			awaitsReply = g
		case m.Role == chat.RoleAssistant && !m.IsBlank():
			// Consecutive replies are usually joined into one. A reply with an author's name would lose the name that way, so a
			// placeholder user message can follow it instead.
			if m.Name != "" {
				g.noteChars += export.SilenceChars
			}
			awaitsReply = nil
		}
	}
}
