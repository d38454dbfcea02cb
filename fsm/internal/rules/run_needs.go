package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// recordNeeds notes which earlier runs the events say that r needs: see [event.NeededRun]. It ignores a name that is no earlier run
// of the thread, because retention has nothing to keep for it. r must come from [writableRun].
func recordNeeds(tx *transaction, r *stored.Run, events []event.Event) error {
	if !r.Tagged { // the run began below command.LevelSafeDefaults
		return nil
	}
	for i := range events {
		id := event.NeededRun(&events[i])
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
