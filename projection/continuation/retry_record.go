package continuation

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/failedstep"
)

// A retry decides from the step records of the failed runs which steps run again. This file parses the fields that this decision needs,
// in addition to those of every [record].
//
// A step has a begin record, and then a record of its outcome: its result or failure. A scope is the function that has called a
// step.
//
// A retry can go back to a chosen step. The "cut" is then that step's first begin record. The retry drops the records from there
// on, and keeps only begin records, so that they count as attempts.

// retryRecord is a step record of a failed run.
type retryRecord struct {
	record
	run       *Run
	time      event.Time
	isRetry   bool  // it is a "retry" record: the step's function begins another attempt
	optional  bool  // the agent need not call the step; see [event.RetriedRecord]
	elapsedMs int64 // the time since the host has entered the scope, or 0: see [hostTimes]

	// When an earlier retry has made the record undone or optional, as positions in the [timeline], or 0. A later retry whose cut
	// lies before such a position removes that mark again.
	undoneAt, optionalAt int

	// These are set for a begin record. seen is also set for the record of a cancel.
	seen          int // how many outcomes the scope had got by then, or -1 if the record does not say
	loss          raceLoss
	afterThrow    bool // the function of its scope had thrown already
	isWait        bool // the step waits until a time
	mustNotRepeat bool // the step must not run again. Older hosts do not say that
	behindCut     bool // a retry has gone back before this record, so it only counts as an attempt

	// These are set for the record of an outcome.
	hasNullValue  bool      // its value is null
	hasEmptyValue bool      // its value is null or [], as that of a wait whose time is over
	thrown        exception // of a failure

	// These are set for a step that has failed after its Go context was cancelled.
	cancelled      bool
	cancelledAfter string // the last outcome that its scope had got at the cancel, or ""
}

// raceLoss says that a step has lost a race.
type raceLoss struct {
	winner    string // the step whose outcome has ended the race
	awaitable bool   // the program can still wait for the loser
}

// parseRetryRecord returns nil if content has no form that a retry needs.
func parseRetryRecord(run *Run, content []byte, at event.Offset) *retryRecord {
	if name := textOf(content, "retry"); name != "" {
		return &retryRecord{name: name, offset: at, run: run, isRetry: true}
	}
	r := parseRecord(content, at)
	if r == nil {
		return nil
	}
	rec := &retryRecord{record: *r, run: run, seen: -1}
	if seen, err := strconv.Atoi(string(scan.Field(content, "seen"))); err == nil && seen >= 0 {
		rec.seen = seen
	}
	switch rec.kind {
	case begin:
		rec.afterThrow = isTrue(content, "late")
		rec.isWait = scan.Field(content, "until") != nil
		rec.mustNotRepeat = isTrue(content, "once")
	case success:
		value := scan.Field(content, "value")
		rec.hasNullValue = string(value) == "null"
		rec.hasEmptyValue = rec.hasNullValue || string(value) == "[]"
	case failure:
		by, _ := failedstep.NamedBy(content)
		rec.thrown = exception{text: textOf(content, "error"), by: by}
		after := scan.Field(content, "cancelledAfter")
		rec.cancelled, rec.cancelledAfter = scan.IsString(after), text(after)
	}
	return rec
}

// begins reports whether this is a begin record. A "retry" record has the same kind, because that is the zero value.
func (rec *retryRecord) begins() bool { return rec.kind == begin && !rec.isRetry }
