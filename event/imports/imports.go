// Package imports has what `runlog import` and the nodes share about imported runs: their source, and the times of their events.
package imports

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/runlog/runlog/event"
)

// Source describes the recording from which `runlog import` created a run. It is the field "import" of the run's
// metadata. The times in the log of such a run are those of the import, so they say nothing about durations: see
// [event.RecordedTimes].
type Source struct {
	// File is the name of the file, without its folder.
	File string `json:"file"`
	// Digest identifies the recorded events. A later import recognises the run by it.
	Digest string `json:"digest"`
	// DurationMs is the time between the earliest and the latest timestamp of the events. It is nil if fewer than two
	// events have one.
	DurationMs *int64 `json:"durationMs,omitempty"`
}

// SourceOf returns the [Source] in a run's metadata. It returns false if the run was not imported.
func SourceOf(metadata []byte) (Source, bool) {
	var m struct {
		Import Source `json:"import"`
	}
	// Most runs are not imported. The search for the field's name spares them the parsing.
	if !bytes.Contains(metadata, []byte(`"import"`)) || json.Unmarshal(metadata, &m) != nil || m.Import.Digest == "" {
		return Source{}, false
	}
	return m.Import, true
}

// ParseTimestamp reads the JSON value of an event's timestamp field. AG-UI does not define its unit. Most producers
// write milliseconds, and LlamaIndex writes seconds. So a number that is a date between 2001 and 2286 in seconds,
// microseconds or nanoseconds has that unit, and all others are milliseconds. It returns false if the value is not a
// number, is negative, or is too large.
func ParseTimestamp(value []byte) (event.Time, bool) {
	if len(value) == 0 {
		return 0, false
	}
	n, err := strconv.ParseFloat(string(value), 64)
	switch {
	case err != nil || !(n >= 0 && n < 1e19): // the negation also rejects NaN
		return 0, false
	case n >= 1e18: // nanoseconds
		n /= 1e6
	case n >= 1e15 && n < 1e16: // microseconds
		n /= 1e3
	case n >= 1e9 && n < 1e10: // seconds
		n *= 1e3
	}
	return event.Time(n + 0.5), true
}
