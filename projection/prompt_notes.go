package projection

import (
	"fmt"
	"slices"

	"github.com/runlog/runlog/projection/export"
)

// A note is a short text that a prompt adds to the conversation, for example to say that older messages are left out.

// reserveAlternationNotes reserves room for the notes that [export.Options.Alternate] adds for missing replies. It also gives a
// blank message of the user a text. Otherwise that message would be dropped, and the prompt could end with a reply.
func reserveAlternationNotes(groups []messageGroup) {
	var awaitsReply *messageGroup
	for i := range groups {
		g := &groups[i]
		m := g.messages[len(g.messages)-1]
		if m.role == roleUser && m.isBlank() {
			m.setText("[An empty message.]")
		}
		switch {
		case m.role == roleUser, m.role == roleActivity && m.kind != contentNone: // a picture becomes a message of the user
			if awaitsReply != nil {
				awaitsReply.noteChars += export.SilenceChars
			}
			awaitsReply = g
		case m.role == roleTool:
			if slices.ContainsFunc(g.messages, func(m *message) bool { return m.kind == contentJSON }) { // so does an attachment of a result
				g.noteChars += export.SilenceChars
			}
			awaitsReply = g
		case m.role == roleAssistant && !m.isBlank():
			if m.name != "" { // it is not joined with the next reply
				g.noteChars += export.SilenceChars
			}
			awaitsReply = nil
		}
	}
}

// withOmissionNote adds a note that messages are missing. The note is not a system message, because programs add their own, and
// many models accept only one.
func withOmissionNote(groups []messageGroup, omitted int) []messageGroup {
	at := slices.IndexFunc(groups, func(g messageGroup) bool { return !g.staysFirst() })
	if at < 0 { // see [Packing.ForHost]
		return withSystemOmissionNote(groups, omitted)
	}
	note := "[" + omissionText(omitted) + "]"
	switch {
	case slices.ContainsFunc(groups[:at], messageGroup.isSummary):
		return slices.Insert(groups, at, noteGroup(roleAssistant, note))
	case groups[at].messages[0].role == roleUser:
		return slices.Insert(groups, at, noteGroup(roleUser, note), noteGroup(roleAssistant, "Understood."))
	}
	return slices.Insert(groups, at, noteGroup(roleUser, note))
}

// withSystemOmissionNote adds that note as a system message at the start. It is for envelopes, and for [Packing.OlderRun].
func withSystemOmissionNote(groups []messageGroup, omitted int) []messageGroup {
	return append([]messageGroup{noteGroup(roleSystem, omissionText(omitted))}, groups...)
}

func omissionText(omitted int) string {
	return fmt.Sprintf("%d older messages of this conversation are left out.", omitted)
}

func noteGroup(from role, text string) messageGroup {
	note := &message{role: from}
	note.setText(text)
	return messageGroup{messages: []*message{note}}
}
