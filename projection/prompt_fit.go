package projection

import (
	"slices"

	"github.com/runlog/runlog/projection/export"
)

// fitPrompt returns the turns that a prompt keeps.
func (p Packing) fitPrompt(turns []turn, answers []export.Answer) []turn {
	w := providerWriter(p.Format)
	if !p.Weighed {
		return p.fit(w, turns)
	}
	s, light := scale{providerWriter: w}, p.withSentThoughts(turns, answers)
	if work := sinceRequest(light); len(work) > 0 {
		s.pinFiles(&work[0])
		work[len(work)-1].pinThoughts()
	}
	kept := p.fit(s, light)
	for i, t := range kept {
		if t.request != nil {
			kept[i] = t.withFiles()
		}
	}
	return p.withinFileBudget(s, kept, turns)
}

// withSentThoughts returns the turns with only the thoughts that the answers add to the prompt. The last turn of an answer
// gets all of them, because it can bring back the whole answer.
func (p Packing) withSentThoughts(turns []turn, answers []export.Answer) []turn {
	out, lastTurns := slices.Clone(turns), make(map[string]*turn, len(answers))
	for _, a := range answers {
		lastTurns[a.MessageID] = nil
	}
	for i, t := range slices.Backward(turns) {
		out[i].thoughts = nil
		if len(answers) == 0 {
			continue
		}
		for _, id := range t.answerIDs() {
			last, isRestored := lastTurns[id]
			if !isRestored {
				continue
			}
			if last == nil {
				last, lastTurns[id] = &out[i], &out[i]
			}
			for _, m := range t.thoughts {
				if isExported := p.Format == EnvelopeAnthropic && m.hasProviderData(); !isExported {
					last.thoughts = append(last.thoughts, m)
				}
			}
			break
		}
	}
	return out
}

// answerIDs returns the values of [export.Answer.MessageID] that the turn's answer can have.
func (t turn) answerIDs() []string {
	for _, m := range t.messages {
		if m.role == roleAssistant {
			return export.AnswerIDsOf(decoded(m.id))
		}
	}
	return nil
}

// pinThoughts is for the newest turn, because a provider can reject its calls without their reasoning.
func (t *turn) pinThoughts() {
	t.pinnedChars += t.thoughtChars()
	t.thoughts = nil
}

// pinFiles takes the files out of the turn of a user's message, so that no cut reaches them.
func (s scale) pinFiles(t *turn) {
	parts := t.messages[0].contentParts()
	if !slices.ContainsFunc(parts, isAttachment) {
		return
	}
	whole := s.chars(*t)
	t.request, t.messages = t.messages[0], slices.Clone(t.messages)
	t.messages[0] = t.request.withParts(slices.DeleteFunc(parts, isAttachment))
	t.pinnedChars += whole - s.chars(*t)
}

// withFiles undoes [scale.pinFiles]. If the texts were cut, the first one has what remains of all.
func (t turn) withFiles() turn {
	whole := t.request
	if cut := t.messages[0]; cut.kind == contentText {
		parts, text := whole.contentParts(), cut.text
		for i, part := range parts {
			if !isAttachment(part) {
				parts[i], text = textPart(quoted(text)), nil
			}
		}
		whole = whole.withParts(parts)
	}
	t.messages = append([]*message{whole}, t.messages[1:]...)
	return t
}

// withinFileBudget turns the oldest files into notes while all exceed [maxFileBytes]. It spares the newest message of the user,
// and the files that fit by the count of an envelope. Some providers take more than the budget, and their chats must not lose these.
func (p Packing) withinFileBudget(s scale, kept, all []turn) []turn {
	excess := total(kept, s.fileBytes) - maxFileBytes
	if excess <= 0 {
		return kept
	}
	spared := make(map[string]bool)
	for _, t := range p.fit(s.providerWriter, all) {
		for _, m := range t.messages {
			if m.kind == contentJSON {
				spared[m.id] = true
			}
		}
	}
	for i, t := range kept {
		kept[i] = t.withNotes(func(m *message, f export.File) bool {
			if excess <= 0 || t.request != nil || spared[m.id] || f.Bytes() == 0 || !s.sends(f) {
				return false
			}
			excess -= f.Bytes()
			return true
		})
	}
	return kept
}
