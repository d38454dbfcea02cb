package cli

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// RunFilter has the flags that select the runs of a search or of statistics.
type RunFilter struct {
	Prefix string    `help:"Only runs whose id begins with this text." placeholder:"TEXT"`
	Thread string    `help:"Only runs of this thread." placeholder:"ID"`
	Status string    `help:"Only runs with this status: running, completed, waiting, cancelled, failed or lost." enum:",running,completed,waiting,cancelled,failed,lost" default:"" placeholder:"STATUS"`
	Tool   string    `help:"Only runs that called this tool." placeholder:"NAME"`
	Since  *TimeFlag `help:"Only runs that started at this time or later: an age such as 2h or 7d, a date, or 0 for all runs." placeholder:"TIME"`
	Until  *TimeFlag `help:"Only runs that started before this time." placeholder:"TIME"`
}

// Validate rejects times between which no run can have started. The parser calls it.
func (f *RunFilter) Validate() error {
	if f.Since != nil && f.Until != nil && *f.Since > *f.Until {
		return errors.New("--since is later than --until: for example, use --since 2h --until 1h")
	}
	return nil
}

// Filter returns the filter that the flags describe.
func (f *RunFilter) Filter() event.RunFilter {
	return event.RunFilter{
		Prefix: f.Prefix, ThreadID: event.ThreadID(f.Thread), Status: event.Status(f.Status), Tool: f.Tool,
		Since: (*event.Time)(f.Since), Until: (*event.Time)(f.Until),
	}
}

// TimeFlag is a time in a flag.
type TimeFlag event.Time

// UnmarshalText reads an age, a local date with or without a time, a time of RFC 3339, or milliseconds since 1970.
func (m *TimeFlag) UnmarshalText(text []byte) error {
	t, ok := parseTime(string(text), time.Now())
	if !ok {
		return errors.New("must be an age such as 90m, 2h or 7d, a time such as 2026-01-31 or 2026-01-31T14:00, or milliseconds since 1970")
	}
	*m = TimeFlag(max(0, t.UnixMilli()))
	return nil
}

// parseTime reads a time or an age.
func parseTime(text string, now time.Time) (time.Time, bool) { return parseTimeFrom(text, now, -1) }

// parseTimeFrom reads a time, or a duration from now. direction is -1 for an age, and +1 for a delay.
func parseTimeFrom(text string, now time.Time, direction time.Duration) (time.Time, bool) {
	// A small number is more probably an age without its unit than a time in January 1970.
	if ms, err := strconv.ParseUint(text, 10, 53); err == nil {
		return time.UnixMilli(int64(ms)), ms == 0 || ms >= 1e11
	}
	if number, ok := strings.CutSuffix(text, "d"); ok {
		days, err := strconv.ParseUint(number, 10, 16)
		return now.Add(direction * time.Duration(days) * 24 * time.Hour), err == nil
	}
	if age, err := time.ParseDuration(text); err == nil {
		return now.Add(direction * age), age >= 0
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}
