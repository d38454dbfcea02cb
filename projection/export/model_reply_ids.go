package export

import (
	"encoding/json"
	"strings"

	"github.com/runlog/runlog/event"
)

// This file finds the stored reply ([Reply]) to which a message of the transcript belongs. The ids say it: the reply "r1-2-0" is
// from the run "r1" at epoch 2, and its messages have ids such as "r1-2-0-1".

// ReplyIDs returns one list for each message: the candidates for the [Reply.MessageID] of the reply that it is a part of.
// The list is nil for a message that cannot be from a model, such as a user's.
func ReplyIDs(messages []json.RawMessage) (ids [][]string) {
	for _, m := range decode(messages) {
		ids = append(ids, m.replyIDs())
	}
	return ids
}

// replyIDs returns the ids that the message's reply can have. An activity message can be a part of a reply, too, such as a
// generated picture.
func (m *message) replyIDs() []string {
	if m.role != "assistant" && m.role != "activity" {
		return nil
	}
	return ReplyIDsOf(m.id)
}

// ReplyIDsOf is [ReplyIDs] for the id of one assistant message. That id is usually the reply's id with a hyphen and a number. In older
// records, the first message has no number. So both readings are returned.
func ReplyIDsOf(id string) []string {
	rest, _ := cutNumber(id)
	return []string{id, rest}
}

// RunOfReply returns the run that a [Reply.MessageID] names, or "" if the id has another form. The form is the id of the run,
// an epoch and a number, joined with hyphens.
func RunOfReply(id string) event.RunID {
	id, _ = cutNumber(id)
	if run, found := cutNumber(id); found {
		return event.RunID(run)
	}
	return ""
}

// cutNumber removes a hyphen and digits from the end of an id.
func cutNumber(id string) (rest string, found bool) {
	if rest = strings.TrimRight(id, "0123456789"); len(rest) < len(id) && strings.HasSuffix(rest, "-") {
		return rest[:len(rest)-1], true
	}
	return id, false
}
