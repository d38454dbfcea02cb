package event

import (
	"bytes"

	"github.com/runlog/runlog/event/scan"
)

// neededRunField is the field of a step record with which a run names the oldest run of its thread that it needs.
const neededRunField = "needsRun"

// NeededRun returns the run that a step record names as needed, or "". A run can store only the changes of a state that earlier
// runs have stored. Retention then keeps the named run and all later ones, as long as it keeps the run with this record.
func NeededRun(e *Event) RunID {
	if e.Header.Type != TypeRaw || !bytes.Contains(e.Raw, []byte(neededRunField)) || !IsStepRecord(e.Raw) {
		return ""
	}
	return RunID(textField(scan.Field(e.Raw, "event"), neededRunField))
}
