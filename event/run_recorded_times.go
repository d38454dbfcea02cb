package event

import "github.com/runlog/runlog/event/encoding"

// RecordedTimes says when a run has happened that was written to the log later, as by `runlog import`. Statistics, filters and
// prices use these times. Retention, cursors and the order of runs use those of the log. Most runs have the zero value.
type RecordedTimes struct {
	// StartedAt is 0 if it is not known. It is never after the run's start in the log.
	StartedAt Time `json:"startedAt,omitempty"`
	// DurationMs is nil if it is not known.
	DurationMs *int64 `json:"durationMs,omitempty"`
}

// EarliestRecordedStart is in 2001. A lower number counts seconds, or from another moment than 1970.
const EarliestRecordedStart Time = 1e12

// IsZero reports whether nothing is recorded.
func (r RecordedTimes) IsZero() bool { return r == RecordedTimes{} }

// Start returns when a run has happened that has started in the log at logged.
func (r RecordedTimes) Start(logged Time) Time {
	if r.StartedAt != 0 {
		return r.StartedAt
	}
	return logged
}

// Duration returns the milliseconds of a run that has lasted loggedMs in the log. That says nothing if only its start is recorded.
func (r RecordedTimes) Duration(loggedMs int64) (ms int64, isKnown bool) {
	if r.DurationMs != nil {
		return *r.DurationMs, true
	}
	return loggedMs, r.StartedAt == 0
}

// Fields lists the two fields in a tagged form, with tag and the next one.
func (r *RecordedTimes) Fields(t *encoding.Tagged, tag uint64) {
	encoding.Int(t, tag, &r.StartedAt)
	t.OptionalInt(tag+1, &r.DurationMs)
}
