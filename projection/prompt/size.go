package prompt

import (
	"slices"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file measures how much of a prompt's size limit a message uses. A model does not read a binary file as base64 text, so
// such a file counts as an estimate. The unit is a [messageGroup]: one message, followed by the results of its tool calls.

// maxFileBytes is the budget for the files of a prompt, in base64. Providers limit the size of a request.
const maxFileBytes = 20_000_000

// promptSizer measures a prompt in characters: its texts, its reasoning, and an estimate for each binary file. Summaries and the
// limit of a prompt both use it.
type promptSizer struct {
	providerWriter // the format of the provider's API, with the methods that measure texts in it
	// anyFormat is set for a summary, which comes before the agent chooses a format. All files count then.
	anyFormat bool
}

// chars returns the size of a group.
func (s promptSizer) chars(g messageGroup) int {
	return s.charsWith(g, s.providerWriter.chars, export.File.Chars)
}

// mostChars returns an upper bound of [promptSizer.chars] that is cheaper to compute.
func (s promptSizer) mostChars(g messageGroup) int {
	return s.charsWith(g, s.providerWriter.mostChars, export.File.MostChars)
}

// charsWith adds up the sizes of a group's files, reasoning and texts. fileChars measures each binary file that is sent. textChars
// measures the group after its binary files were replaced by short texts.
func (s promptSizer) charsWith(g messageGroup, textChars func(messageGroup) int, fileChars func(export.File) int) (n int) {
	// Replace every binary file by a note, and add up the sizes of the files on the way.
	g = g.withFileNotes(func(_ *chat.Message, f export.File) bool {
		if s.sends(f) {
			n += fileChars(f)
		}
		return true
	})
	return n + g.reasoningChars() + textChars(g)
}

// reasoningChars returns the size of the group's reasoning. It includes signatures and encrypted reasoning, because the visible
// text can be only a summary of these.
func (g messageGroup) reasoningChars() (n int) {
	for _, m := range g.reasoning {
		n += len(`,"reasoning_content":""`) + utf8.RuneCount(m.Text) + len(m.Encrypted)
		n += len(scan.Field(m.Meta.Get("ai-sdk"), "providerMetadata"))
	}
	return n
}

// fileBytes returns the size of a group's binary files in a request.
func (s promptSizer) fileBytes(g messageGroup) (n int) {
	for _, m := range g.messages {
		for _, part := range m.ContentParts() {
			if f, ok := export.FileOf(part); ok && s.sends(f) {
				n += f.Bytes()
			}
		}
	}
	return n
}

// sends reports whether the prompt includes the file itself. If its format cannot carry the file, it has only the file's name.
func (s promptSizer) sends(f export.File) bool {
	return s.anyFormat || f.IsSentIn(export.Format(s.providerWriter))
}

// withFileNotes returns a copy of the group in which a note, a short text that names the file, replaces each binary file for which
// leavesOut is true. leavesOut gets the oldest file first. All content parts keep their indexes, because hosts use these to name
// the files that a model has rejected.
func (g messageGroup) withFileNotes(leavesOut func(*chat.Message, export.File) bool) messageGroup {
	g.messages = slices.Clone(g.messages)
	for i, m := range g.messages {
		parts, changed := m.ContentParts(), false
		for at, part := range parts {
			if f, ok := export.FileOf(part); ok && leavesOut(m, f) {
				parts[at], changed = chat.TextPart(jsonbytes.Quote(f.Note())), true
			}
		}
		if changed {
			g.messages[i] = m.WithParts(parts)
		}
	}
	return g
}
