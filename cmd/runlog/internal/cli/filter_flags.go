package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// The struct tags are for kong, the parser of the command line. env:"-" and file:"-" keep a flag from taking its value from the
// environment and from the configuration file. type:"word" removes white space around the value: see [Trimming].

// RunFilter has the flags that select the runs of a search or of statistics.
type RunFilter struct {
	Prefix       string          `help:"Only runs whose id begins with this text." placeholder:"TEXT"`
	ThreadPrefix string          `help:"Only runs whose thread has an id that begins with this text." env:"-" file:"-" placeholder:"TEXT"`
	Thread       string          `help:"Only runs of this thread." placeholder:"ID"`
	Status       string          `help:"Only runs with this status: running, completed, waiting, cancelled, failed or lost." enum:",running,completed,waiting,cancelled,failed,lost" default:"" placeholder:"STATUS"`
	Tool         string          `help:"Only runs that called this tool. A search also takes those with its result." placeholder:"NAME"`
	Since        *TimeFlag       `help:"Only runs that started at this time or later: an age such as 2h or 7d, a date, or 0 for all runs." placeholder:"TIME"`
	Until        *TimeFlag       `help:"Only runs that started before this time." placeholder:"TIME"`
	Agent        event.AgentName `type:"word" help:"Only runs for the agent with this name." env:"-" file:"-" placeholder:"NAME"`
	Metadata     []LabelFlag     `help:"Only runs with this value in their metadata. Repeat the flag for more values." sep:"none" env:"-" file:"-" placeholder:"NAME=VALUE"`
}

// Validate rejects filters that no run can match. The parser calls it.
func (f *RunFilter) Validate() error { return CheckFilters(f.Since, f.Until, f.Metadata) }

// ListFilter has the flags that lists of runs share with a [RunFilter]. They do not come from the environment or from a
// file, where they are meant for other commands.
type ListFilter struct {
	ThreadPrefix string          `help:"Only runs whose thread has an id that begins with this text." env:"-" file:"-" placeholder:"TEXT"`
	Agent        event.AgentName `type:"word" help:"Only runs for the agent with this name." env:"-" file:"-" placeholder:"NAME"`
	Metadata     []LabelFlag     `help:"Only runs with this value in their metadata. Repeat the flag for more values." sep:"none" env:"-" file:"-" placeholder:"NAME=VALUE"`
	Since        *TimeFlag       `help:"Only runs that started at this time or later: an age such as 2h or 7d, or a date." env:"-" file:"-" placeholder:"TIME"`
	Until        *TimeFlag       `help:"Only runs that started before this time." env:"-" file:"-" placeholder:"TIME"`
}

// Validate rejects filters that no run can match. The parser calls it.
func (f *ListFilter) Validate() error { return CheckFilters(f.Since, f.Until, f.Metadata) }

// AddTo adds the filters to a query.
func (f *ListFilter) AddTo(q *event.RunQuery) {
	q.ThreadPrefix = f.ThreadPrefix
	q.Agent, q.Metadata, q.Since, q.Until = f.Agent, Labels(f.Metadata), (*event.Time)(f.Since), (*event.Time)(f.Until)
}

// CheckFilters returns an error if the flags contradict each other.
func CheckFilters(since, until *TimeFlag, metadata []LabelFlag) error {
	if since != nil && until != nil && *since > *until {
		return errors.New("--since is later than --until: for example, use --since 2h --until 1h")
	}
	for _, l := range metadata {
		if slices.ContainsFunc(metadata, func(other LabelFlag) bool { return other.name == l.name && other != l }) {
			return fmt.Errorf("--metadata has two values for %q, and all values must match", l.name)
		}
	}
	return nil
}

// LabelFlag is one field of metadata, given as NAME=VALUE.
type LabelFlag struct{ name, value string }

// UnmarshalText reads NAME=VALUE. The value may contain "=".
func (l *LabelFlag) UnmarshalText(text []byte) error {
	name, value, ok := strings.Cut(string(text), "=")
	if !ok || name == "" {
		return errors.New("must be a name and a value, such as plan=pro")
	}
	*l = LabelFlag{name, value}
	return nil
}

// Labels returns the filter that the flags describe.
func Labels(flags []LabelFlag) event.Labels {
	values := map[string]string{}
	for _, l := range flags {
		values[l.name] = l.value
	}
	return event.NewLabels(values)
}

// Filter returns the filter that the flags describe.
func (f *RunFilter) Filter() event.RunFilter {
	return event.RunFilter{
		Prefix: f.Prefix, ThreadPrefix: f.ThreadPrefix, ThreadID: event.ThreadID(f.Thread), Status: event.Status(f.Status), Tool: f.Tool,
		Since: (*event.Time)(f.Since), Until: (*event.Time)(f.Until), Agent: f.Agent, Metadata: Labels(f.Metadata),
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
	// A plain number is milliseconds since 1970. But a small one is more probably an age without its unit, so numbers below 1e11
	// (March 1973) are rejected. 0 is allowed, and means "since the beginning". JSON numbers are exact up to 53 bits.
	if ms, err := strconv.ParseUint(text, 10, 53); err == nil {
		return time.UnixMilli(int64(ms)), ms == 0 || ms >= 1e11
	}
	// time.ParseDuration knows no days. The limit of 16 bits keeps them within the range of a Duration.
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
