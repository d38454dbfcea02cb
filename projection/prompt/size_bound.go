package prompt

import (
	"slices"

	"github.com/runlog/runlog/projection/internal/chat"
)

// A prompt must fit into a size limit, but its exact size is known only after its conversion to the provider's format, which is
// expensive. This file computes a cheap upper bound, so that most conversations need no exact measurement. The unit is a
// [messageGroup]: one message, followed by the results of its tool calls.

// framingChars is the most that a provider's format adds around one message or tool call. It includes the placeholder text for an
// empty tool result.
const framingChars = 400

// providerMeasure measures groups for a provider: chars is the exact size, and mostChars an upper bound. It is a [providerWriter]
// or a [promptSizer].
type providerMeasure interface {
	chars(g messageGroup) int
	mostChars(g messageGroup) int
}

// surelyFit reports whether the groups fit into room, without converting their texts. If it reports false, they can still fit.
// Most conversations are far below their limit, and measuring them costs more than writing them.
func surelyFit(w providerMeasure, groups []messageGroup, room int) bool {
	for _, g := range slices.Backward(groups) {
		// pinnedChars is the size of what is sent in any case, such as the files of the newest user message. mostChars lacks it.
		if room -= w.mostChars(g) + g.pinnedChars; room < 0 {
			return false
		}
	}
	return true
}

// mostChars returns an upper limit of [providerWriter.chars].
func (w providerWriter) mostChars(g messageGroup) (n int) {
	for _, m := range g.messages {
		if m.Kind > chat.ContentText { // not plain text: attachments have no cheap bound, so measure exactly
			return w.chars(g)
		}
		n += 3*m.Size() + framingChars*(1+len(m.Calls)) // a text can triple: \b can become \u0008
	}
	return n + g.noteChars // the room for the notes that a prompt adds after the group
}
