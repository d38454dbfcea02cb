package projection

import (
	"slices"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
)

// maxFileBytes is the budget for the files of a prompt, in base64. Providers limit the size of a request.
const maxFileBytes = 20_000_000

// scale weighs what a transcript shows of a prompt: texts, reasoning, and an estimate for each binary file. Summaries and the limit
// of a prompt both use it.
type scale struct {
	providerWriter
	// anyFormat is set for a summary, which comes before the agent chooses a format. All files count then.
	anyFormat bool
}

func (s scale) chars(t turn) int { return s.weigh(t, s.providerWriter.chars, export.File.Chars) }

func (s scale) mostChars(t turn) int {
	return s.weigh(t, s.providerWriter.mostChars, export.File.MostChars)
}

// weigh returns the characters of a turn. textChars gets the turn with notes in place of its binary files.
func (s scale) weigh(t turn, textChars func(turn) int, fileChars func(export.File) int) (n int) {
	t = t.withNotes(func(_ *message, f export.File) bool {
		if s.sends(f) {
			n += fileChars(f)
		}
		return true
	})
	return n + t.thoughtChars() + textChars(t)
}

// thoughtChars includes signatures and encrypted reasoning, because the visible text can be only a summary of these.
func (t turn) thoughtChars() (n int) {
	for _, m := range t.thoughts {
		n += len(`,"reasoning_content":""`) + utf8.RuneCount(m.text) + len(m.encrypted)
		n += len(scan.Member(m.meta.get("ai-sdk"), "providerMetadata"))
	}
	return n
}

// fileBytes returns the size of a turn's binary files in a request.
func (s scale) fileBytes(t turn) (n int) {
	for _, m := range t.messages {
		for _, part := range m.contentParts() {
			if f, ok := export.FileOf(part); ok && s.sends(f) {
				n += f.Bytes()
			}
		}
	}
	return n
}

func (s scale) sends(f export.File) bool {
	return s.anyFormat || f.IsSentIn(export.Format(s.providerWriter))
}

// withNotes returns the turn with notes in place of some binary files. leavesOut gets the oldest file first. All parts keep their
// indexes, by which hosts name rejected files.
func (t turn) withNotes(leavesOut func(*message, export.File) bool) turn {
	t.messages = slices.Clone(t.messages)
	for i, m := range t.messages {
		parts, changed := m.contentParts(), false
		for at, part := range parts {
			if f, ok := export.FileOf(part); ok && leavesOut(m, f) {
				parts[at], changed = textPart(quote(f.Note())), true
			}
		}
		if changed {
			t.messages[i] = m.withParts(parts)
		}
	}
	return t
}
