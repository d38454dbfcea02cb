package projection

import "slices"

// framingChars is the most that a provider's format adds to a message or a call, with the note for an empty result.
const framingChars = 400

// providerMeasure measures turns for a provider. It is a [providerWriter] or a [scale].
type providerMeasure interface {
	chars(t turn) int
	mostChars(t turn) int
}

// surelyFit reports whether the turns fit into room, without converting their texts. If it reports false, they can still fit.
// Most conversations are far below their limit, and measuring them costs more than writing them.
func surelyFit(w providerMeasure, turns []turn, room int) bool {
	for _, t := range slices.Backward(turns) {
		if room -= w.mostChars(t) + t.pinnedChars; room < 0 {
			return false
		}
	}
	return true
}

// mostChars returns an upper limit of [providerWriter.chars].
func (w providerWriter) mostChars(t turn) (n int) {
	for _, m := range t.messages {
		if m.kind > contentText { // the size of an attachment says little about that of its conversion
			return w.chars(t)
		}
		n += 3*m.size() + framingChars*(1+len(m.calls)) // the most that a text grows: \b can become \u0008
	}
	return n + t.noteChars
}
