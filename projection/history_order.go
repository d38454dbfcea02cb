package projection

import (
	"encoding/json"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// History returns the messages of a transcript, each as JSON, for readers of a thread and for models. There is one
// difference to the transcript, because model providers reject other orders: a tool message always comes directly after
// the message that made its call, or after another result of that message.
//
// transcript must come from [New] with KindTranscript.
func History(transcript Fold) []json.RawMessage {
	msgs := transcript.(*transcriptFold).history()
	out := make([]json.RawMessage, len(msgs))
	for i, m := range msgs {
		out[i] = m.AppendJSON(nil)
	}
	return out
}

// AppendHistory appends [History] to dst as one JSON array.
func AppendHistory(dst []byte, transcript Fold) []byte {
	return chat.AppendMessages(dst, transcript.(*transcriptFold).history())
}

// HistoryList is [History] for a reader that needs only some messages. It is valid until its transcript changes.
type HistoryList struct{ messages []*chat.Message }

// ListHistory returns the messages of [History].
func ListHistory(transcript Fold) HistoryList {
	return HistoryList{transcript.(*transcriptFold).history()}
}

// Len returns the number of messages.
func (l HistoryList) Len() int { return len(l.messages) }

// Hash returns a hash of the JSON of message i. The transcript keeps it until the message changes, so calls must not overlap.
func (l HistoryList) Hash(i int) uint64 {
	m := l.messages[i]
	if m.Hash == 0 {
		m.Hash = xxhash.Sum64(m.AppendJSON(make([]byte, 0, m.Size()+chat.Overhead)))
	}
	return m.Hash
}

// Append appends the message i as JSON.
func (l HistoryList) Append(dst []byte, i int) []byte { return l.messages[i].AppendJSON(dst) }

// AppendNewestHistory appends the newest n messages of [History] to dst as one JSON array, and returns how many messages it left
// out. It can separate a call from its result, because it is meant to show the end of a long conversation first.
func AppendNewestHistory(dst []byte, transcript Fold, n int) (b []byte, omitted int) {
	t := transcript.(*transcriptFold)
	// Frontends request only the number of messages several times in each turn, so that case builds no list, unless two messages or
	// calls have the same id. The count leaves out failed tool results that a later run has replaced, because readers do not get
	// them.
	if n == 0 && !t.conv.hasDuplicates {
		return append(dst, "[]"...), t.conv.len - len(t.replacedResults())
	}
	all := t.history()
	omitted = max(0, len(all)-n)
	return chat.AppendMessages(dst, all[omitted:]), omitted
}

// history returns the messages in History's order.
func (t *transcriptFold) history() []*chat.Message {
	separated := make(map[*chat.Message][]*chat.Message) // results that must move, by the message that made their call
	visible := t.visibleMessages()
	inOrder := visible[:0]
	var preceding *chat.Message // the last message that is not a tool message
	// First take out each result that does not follow the message with its call. That message is ref.owner.msg.
	for _, m := range visible {
		if m.Role != chat.RoleTool {
			preceding = m
		} else if ref, ok := t.conv.calls[jsonbytes.KeyOf(m.ToolCallID)]; ok && ref.owner.msg != preceding {
			separated[ref.owner.msg] = append(separated[ref.owner.msg], m)
			continue
		}
		inOrder = append(inOrder, m)
	}
	if len(separated) == 0 {
		return inOrder
	}
	// Then put these results back, after that message and the results that it has already.
	out := make([]*chat.Message, 0, t.conv.len)
	preceding = nil
	for _, m := range inOrder {
		if m.Role != chat.RoleTool {
			out = append(out, separated[preceding]...)
			preceding = m
		}
		out = append(out, m)
	}
	return append(out, separated[preceding]...)
}

// TurnEnds returns, for each of the runs of a fold, the index in [History] of the first message of a later run, or else the number of
// messages. Results do not count, because they follow their calls. The first fold of branch must be the transcript.
func TurnEnds(branch *ThreadFold) []int {
	positions := make(map[uint64]int, len(branch.Runs))
	for i, r := range branch.Runs {
		positions[r.Number] = i
	}
	t := branch.Folds[0].(*transcriptFold)
	messages, ends := t.history(), make([]int, 0, len(branch.Runs))
	for i, m := range messages {
		for m.Role != chat.RoleTool && len(ends) < positions[t.ids.runOf(jsonbytes.KeyOf(m.ID))] {
			ends = append(ends, i)
		}
	}
	for len(ends) < len(branch.Runs) {
		ends = append(ends, len(messages))
	}
	return ends
}
