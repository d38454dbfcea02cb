package reads

import (
	"errors"

	"github.com/runlog/runlog/event"
)

// ErrBadCursor says that a cursor does not come from a list.
var ErrBadCursor = errors.New("not a cursor of a listing")

// StepRecordPage is the result of one search for the step records of a run. More can follow while Next < Tail.
type StepRecordPage struct {
	Records []event.Record
	Next    event.Offset // where the next search continues
	Tail    event.Offset
}

// InPeriod reports whether t is since or later, and before until. A bound that is nil does not apply.
func InPeriod(t event.Time, since, until *event.Time) bool {
	return (since == nil || t >= *since) && (until == nil || t < *until)
}

// ChangePage is the result of one read of the stream of changes.
type ChangePage struct {
	First   event.Offset // the oldest change that is kept
	Tail    event.Offset // the offset that the next change will get
	Changes []event.Change
}

// MaxInterruptPageBytes is the [event.Interrupt.Size] of its interrupts after which a page ends.
const MaxInterruptPageBytes = 4 << 20
