package projection

// Up to level 15, a transcript merged a MESSAGES_SNAPSHOT in the order of the published client. The prompts of runs from that
// time must not change, so the old rule stays here. transcript_snapshot_order.go has the current one.

// HasSnapshot reports whether a transcript has processed a MESSAGES_SNAPSHOT. Only then can [KindTranscript] and
// [KindLevel15Transcript] differ.
func HasSnapshot(transcript Fold) bool { return transcript.(*transcriptFold).hasSnapshot }

// inClientOrder returns the conversation after a snapshot for [KindLevel15Transcript], as the published client merges it.
// Existing messages keep their order, and new ones follow.
func (c *conversation) inClientOrder(snapshot []*message, omitted *omissions) []*message {
	last := make(map[string]*message, len(snapshot)) // the last message with each id
	inEnvelope := make(map[string]bool)              // ids that an envelope repeats: these messages still exist
	for _, m := range snapshot {
		if m.isFromEnvelope() {
			inEnvelope[keyOf(m.id)] = true
		} else {
			last[keyOf(m.id)] = m
		}
	}
	msgs := make([]*message, 0, max(c.len, len(snapshot)))
	present := make(map[string]bool, len(msgs))
	for e := c.head; e != nil; e = e.next {
		key := keyOf(e.msg.id)
		m := last[key]
		switch {
		// The snapshot's version replaces the message. If its id occurs twice in the conversation, both positions share that version.
		case m != nil:
			m.shared = present[key]
			m.inheritUntrusted(e.msg)
		// The message stays as it is: an envelope (a shortened transcript) repeats it, or the snapshot does not cover its kind.
		case inEnvelope[key], omitted.keeps(e.msg):
			m = e.msg
		default:
			continue
		}
		present[key] = true
		msgs = append(msgs, m)
	}
	for _, m := range snapshot {
		if !present[keyOf(m.id)] && !m.isFromEnvelope() {
			msgs = append(msgs, m)
		}
	}
	return msgs
}
