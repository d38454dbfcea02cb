package projection

import "slices"

// The exact size of a prompt is known only after its conversion to the provider's format. This file has a cheap upper bound.

// framingChars is the most that a provider's format adds to a message or a call, with the note for an empty result.
const framingChars = 400

// providerMeasure measures groups for a provider. It is a [providerWriter] or a [promptSizer].
type providerMeasure interface {
	chars(g messageGroup) int
	mostChars(g messageGroup) int
}

// surelyFit reports whether the groups fit into room, without converting their texts. If it reports false, they can still fit.
// Most conversations are far below their limit, and measuring them costs more than writing them.
func surelyFit(w providerMeasure, groups []messageGroup, room int) bool {
	for _, g := range slices.Backward(groups) {
		if room -= w.mostChars(g) + g.pinnedChars; room < 0 {
			return false
		}
	}
	return true
}

// mostChars returns an upper limit of [providerWriter.chars].
func (w providerWriter) mostChars(g messageGroup) (n int) {
	for _, m := range g.messages {
		if m.kind > contentText { // the size of an attachment says little about that of its conversion
			return w.chars(g)
		}
		n += 3*m.size() + framingChars*(1+len(m.calls)) // the most that a text grows: \b can become \u0008
	}
	return n + g.noteChars
}
