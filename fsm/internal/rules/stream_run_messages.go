package rules

import (
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// In the Durable Streams protocol, a writer sends a run's events as "messages". They are either bare events, or "framed": each is
// wrapped in a record with a growing number. A run's Framing says whether it has such records, and has the last number.

// checkMessages checks messages against the run's framing and its grammar. It returns the state of the grammar after them, or nil
// if there are none.
func checkMessages(tx *transaction, r *stored.Run, m *command.RunMessages) (*grammar.Walk, event.Refusal, error) {
	if len(m.Events) == 0 {
		return nil, nil, nil
	}
	if m.Framed() {
		if r.Tail > 0 && !r.Framing.Records {
			return nil, &event.InvalidEvent{Reason: "this run holds bare events, not records"}, nil
		}
		last := r.Framing.Seq
		for i, seq := range m.Seqs {
			// The numbers must grow. Only the first record of a run can have any number.
			if seq <= last && (r.Tail > 0 || i > 0) {
				return nil, &event.InvalidEvent{Index: i, Reason: fmt.Sprintf("record %d does not follow record %d", seq, last)}, nil
			}
			last = seq
		}
	}
	return walkEvents(tx, r, m.Events)
}

// addMessages writes messages that have passed all checks.
func addMessages(tx *transaction, r *stored.Run, m *command.RunMessages) {
	for i := range m.Events {
		if !m.Framed() {
			addBareEvent(tx, r, m.Events[i].Raw)
			continue
		}
		r.Framing.Records, r.Framing.Seq = true, m.Seqs[i]
		tx.changes.AddRecord(&r.LogHead, r.Epoch, tx.now, m.Events[i].Raw)
	}
}
