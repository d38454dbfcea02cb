package projection

import (
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Up to level 15, a transcript merged a MESSAGES_SNAPSHOT in the same order as the published AG-UI client. The prompts of runs
// from that time must not change, so the old rule stays here. transcript_snapshot_order.go has the current one.

// inClientOrder returns the conversation after a snapshot for [KindLevel15Transcript], as the published client merges it.
// Existing messages keep their order, and new ones follow. omitted decides which messages stay although the snapshot lacks them.
//
// An envelope is a shortened transcript that runlog has given to a host. A snapshot can repeat its messages. These copies never
// enter the conversation, but they show that their originals still exist.
func (c *conversation) inClientOrder(snapshot []*chat.Message, omitted *omissions) []*chat.Message {
	lastByID := make(map[string]*chat.Message, len(snapshot)) // the snapshot's last message with each id
	inEnvelope := make(map[string]bool)                       // ids that an envelope repeats: these messages still exist
	for _, m := range snapshot {
		if m.IsFromEnvelope() {
			inEnvelope[jsonbytes.KeyOf(m.ID)] = true
		} else {
			lastByID[jsonbytes.KeyOf(m.ID)] = m
		}
	}
	msgs := make([]*chat.Message, 0, max(c.len, len(snapshot)))
	present := make(map[string]bool, len(msgs))
	for e := c.head; e != nil; e = e.next {
		key := jsonbytes.KeyOf(e.msg.ID)
		m := lastByID[key]
		switch {
		// The snapshot's version replaces the message. If its id occurs twice in the conversation, both positions share that version.
		case m != nil:
			m.Shared = present[key]
			// A system message from a frontend stays marked as untrusted, also if the snapshot lacks the mark.
			inheritUntrusted(m, e.msg)
		// The message stays as it is: an envelope repeats it, or the snapshot does not cover its kind.
		case inEnvelope[key], omitted.keeps(e.msg):
			m = e.msg
		default:
			continue
		}
		present[key] = true
		msgs = append(msgs, m)
	}
	for _, m := range snapshot {
		if !present[jsonbytes.KeyOf(m.ID)] && !m.IsFromEnvelope() {
			msgs = append(msgs, m)
		}
	}
	return msgs
}
