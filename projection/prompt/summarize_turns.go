package prompt

import (
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// splitIntoTurns divides the conversation into the parts that a summary covers or keeps as a whole. A part begins with a user
// message. For example, with the user messages u1 to u4, of which the last two came in one input:
//
//	[previous summary, u1, reply] [u2, call, result, reply] [u3, u4]
//
// The first part has the previous summary and one whole turn, so each summary makes progress.
func (s ShortConversation) splitIntoTurns() (parts [][]*chat.Message) {
	msgs := projection.ViewOf(s.Transcript).History()
	starts := turnStarts(msgs)
	for len(starts) > 1 { // the last user messages stay together if they are neighbours of one run
		previous, last := starts[len(starts)-2], starts[len(starts)-1]
		if previous+1 != last || s.fullTranscript.RunOf(msgs[previous]) != s.fullTranscript.RunOf(msgs[last]) {
			break
		}
		starts = starts[:len(starts)-1]
	}
	if len(starts) > 0 {
		starts = starts[1:] // the first part begins at 0 instead
	}
	from := 0
	for _, start := range starts {
		parts = append(parts, msgs[from:start])
		from = start
	}
	return append(parts, msgs[from:])
}

// turnStarts returns the indexes of the user messages at which a part can begin. A summary names its end by a message's id, so such a
// message needs an id that no earlier message has.
func turnStarts(msgs []*chat.Message) (starts []int) {
	unusableIDs := map[string]bool{jsonbytes.AbsentID: true}
	for i, m := range msgs {
		if m.Role == chat.RoleUser && !m.IsSummary && m.Subagent == "" && !unusableIDs[jsonbytes.KeyOf(m.ID)] {
			starts = append(starts, i)
		}
		unusableIDs[jsonbytes.KeyOf(m.ID)] = true
	}
	return starts
}
