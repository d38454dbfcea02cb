package alignment

import (
	"context"

	"github.com/runlog/runlog/event"
)

// The laws of the alignment import the projections, so they are in another package. This file exports what they need.

// Units, AfterUnits and SameJSON are the normal form.
var (
	Units      = units
	AfterUnits = afterUnits
	SameJSON   = sameJSON
)

// HeldBytes returns how many bytes of the log the alignment keeps.
func (a *Aligner) HeldBytes() int { return a.ahead.bytes }

// Log is a stored log in memory.
type Log []event.Record

// Record returns one record.
func (l *Log) Record(_ context.Context, at event.Offset) (event.Record, bool, error) {
	if at >= event.Offset(len(*l)) {
		return event.Record{}, false, nil
	}
	return (*l)[at], true, nil
}
