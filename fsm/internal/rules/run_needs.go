package rules

import (
	"bytes"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/fsm/stored"
)

// recordNeeds notes which earlier runs the events say that r needs: see [neededRun]. It ignores a name that is no earlier run
// of the thread, because retention has nothing to keep for it. r must come from [writableRun].
func recordNeeds(tx *transaction, r *stored.Run, events []event.Event) error {
	if !r.Tagged { // the run began below command.LevelSafeDefaults
		return nil
	}
	for i := range events {
		id := neededRun(&events[i])
		if id == "" {
			continue
		}
		needed, err := findRun(tx, id)
		switch {
		case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrRunDeleted):
			continue
		case err != nil:
			return err
		case needed.Thread != r.Thread || needed.Ordinal >= r.Ordinal:
			continue
		}
		t, err := writableThread(tx, r.Thread)
		if err != nil {
			return err
		}
		r.Needs = max(r.Needs, uint64(r.Ordinal-needed.Ordinal))
		t.Dependent = max(t.Dependent, r.Ordinal)
		tx.effect(r.Needs, uint64(t.Dependent))
	}
	return nil
}

// neededRunField is the field of a step record with which a run names the oldest run of its thread that it needs.
const neededRunField = "needsRun"

// neededRun returns the run that a step record names as needed, or "". A run can store only the changes of a state that earlier
// runs have stored. Retention then keeps the named run and all later ones, as long as it keeps the run with this record.
func neededRun(e *event.Event) event.RunID {
	if e.Header.Type != event.TypeRaw || !bytes.Contains(e.Raw, []byte(neededRunField)) || !event.IsStepRecord(e.Raw) {
		return ""
	}
	return event.RunID(scan.TextField(scan.Field(e.Raw, "event"), neededRunField))
}
