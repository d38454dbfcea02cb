package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// To check later events against the grammar, a run stores its progress: its open spans, and the ids that it has used. A span is
// something that an event has begun and no event has ended yet, such as a message or a tool call.

// advanceRun stores the progress that a walk has reached after new events. If the last one is a terminal event, it ends the run.
func advanceRun(tx *transaction, r *stored.Run, w *grammar.Walk, events []event.Event) error {
	diffSpans(tx, r.SID, r.Open, w.Spans)
	r.Started, r.Open, r.LastSeq = w.Started, w.Spans, w.LastSeq
	if len(w.Added) > 0 {
		if err := addUsedIDs(tx, r, w.Added); err != nil {
			return err
		}
	}
	if !w.Ended() {
		return nil
	}
	markEnded(tx, r, w.End)
	keepError(r, events[len(events)-1])
	return handleRunEnd(tx, r)
}

// diffSpans stores the spans that differ. Both lists are sorted by Seq. For most events nothing changes, and both lists
// share their storage.
func diffSpans(tx *transaction, s stored.StreamID, old, now []grammar.Span) {
	if len(old) == len(now) && (len(old) == 0 || &old[0] == &now[0]) {
		return
	}
	i, j := 0, 0
	for i < len(old) || j < len(now) {
		// Merge the two lists: a span only in old was closed, a span only in now was opened, and one in both can have changed.
		switch {
		case j == len(now) || i < len(old) && old[i].Seq < now[j].Seq:
			tx.changes.SetSpan(s, old[i].Seq, nil)
			i++
		case i == len(old) || now[j].Seq < old[i].Seq:
			tx.changes.SetSpan(s, now[j].Seq, &now[j])
			j++
		default:
			if old[i] != now[j] {
				tx.changes.SetSpan(s, now[j].Seq, &now[j])
			}
			i, j = i+1, j+1
		}
	}
}

// addUsedIDs stores ids that a run has used for the first time. The head keeps their count and their XOR, by which a lost id is noticed.
func addUsedIDs(tx *transaction, r *stored.Run, added []grammar.IDHash) error {
	ids, err := tx.state.UsedIDs(r)
	if err != nil {
		return err
	}
	for _, h := range added {
		ids.Add(h)
		tx.changes.AddUsed(r.SID, h)
		r.Used++
		r.UsedXor.Xor(stored.Fingerprint(h))
	}
	tx.state.Cache.CountUsed(len(added))
	return nil
}
