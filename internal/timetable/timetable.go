package timetable

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// Errors of [Parse]. They continue a sentence that begins with the name of the argument.
var (
	ErrZone  = errors.New("is not known; give a name such as Europe/Berlin or UTC")
	ErrNever = errors.New("names a day that never comes")

	errForm    = errors.New("must have five fields (minute, hour, day, month, weekday), or be @hourly, @daily, @weekly, @monthly or @every 90s")
	errDialect = errors.New("has L, W, # or H, which are not supported")
	errEvery   = errors.New("must have a duration in h, m, s or ms after @every, from one second to 9600h and in whole milliseconds, such as 90s, 1h30m, or 24h for one day")
)

const (
	longestInterval = 400 * 24 * time.Hour
	allHours        = 1<<24 - 1 // the parser gives the hours as a set, with one bit for each
)

var (
	shorthands = map[string]string{"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@weekly": "0 0 * * SUN", "@monthly": "0 0 1 * *"}
	// parser combines day and weekday as the cron of Unix does. February 29 can need 40 years to return to a weekday.
	parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.DowOrDom | cron.StepWildcard).WithMaxSearchYears(41)

	// dialect finds the extensions of other cron programs, such as L, 15W, H and FRI#2.
	dialect = regexp.MustCompile(`(?i)#|\b\d*(L|W|LW|H)\b`)
)

// Table is an endless series of times.
type Table struct {
	fields *cron.SpecSchedule // nil for @every
	every  time.Duration
	origin time.Time
}

// Parse returns the times of an expression in a zone. @every counts from origin.
func Parse(expression, zone string, origin time.Time) (Table, error) {
	location, err := LoadZone(zone)
	if err != nil {
		return Table{}, err
	}
	words := strings.Fields(expression)
	switch {
	case len(words) == 2 && words[0] == "@every":
		every, err := time.ParseDuration(words[1])
		if err != nil || every < time.Second || every > longestInterval || every%time.Millisecond != 0 {
			return Table{}, errEvery
		}
		return Table{every: every, origin: origin}, nil
	case len(words) == 1 && shorthands[words[0]] != "":
		words = strings.Fields(shorthands[words[0]])
	// "@" is an unknown shorthand here. "=" is a prefix such as TZ=, but the zone has its own argument.
	case len(words) != 5 || strings.ContainsAny(expression, "@="):
		return Table{}, errForm
	case dialect.MatchString(expression):
		return Table{}, errDialect
	}
	parsed, err := parser.Parse(strings.Join(words, " "))
	if err != nil {
		return Table{}, fmt.Errorf("must have a minute 0-59, an hour 0-23, a day 1-31, a month 1-12 or JAN-DEC, and a weekday 0-7 or SUN-SAT: %w", err)
	}
	t := Table{fields: parsed.(*cron.SpecSchedule)}
	t.fields.Location = location
	if t.After(origin).IsZero() {
		return Table{}, ErrNever
	}
	return t, nil
}

// After returns the first time after a moment.
//
// A time of day that a change of the clocks skips comes as much later as the clocks have moved. One that the change repeats
// comes only once, unless the expression is for every hour.
func (t Table) After(moment time.Time) time.Time {
	if t.fields == nil {
		since := (moment.Sub(t.origin)%t.every + t.every) % t.every // since the previous time of the series; the moment can be before origin
		return moment.Add(t.every - since)
	}
	next := t.fields.Next(moment)
	// When the clocks go back, 02:30 occurs twice. Skip the second one, unless the expression is for every hour.
	for t.fields.Hour&allHours != allHours && !next.IsZero() && repeats(next.In(t.fields.Location)) {
		next = t.fields.Next(next)
	}
	return next
}

// Nearest returns the time of the series that is closest to a moment, but at most a day before it. Of two equally close times,
// it returns the earlier one. It corrects a stored time after the rules of its zone have changed.
func (t Table) Nearest(moment time.Time) time.Time {
	// later is the first time at or after the moment. Then search back by the same distance for a time that is at least as close.
	// After excludes its argument, so both searches begin a millisecond earlier.
	later := t.After(moment.Add(-time.Millisecond))
	if first := t.After(moment.Add(-min(later.Sub(moment), 24*time.Hour) - time.Millisecond)); !first.After(moment) {
		return t.Latest(first, moment)
	}
	return later
}

// repeats reports whether the clocks of a moment's zone have shown the same time before, because they were just set back.
func repeats(moment time.Time) bool {
	change, _ := moment.ZoneBounds()
	if change.IsZero() {
		return false
	}
	// before and after are the zone's offsets in seconds. The clocks repeat themselves for as long as the offset has fallen.
	_, before := change.Add(-time.Second).Zone()
	_, after := moment.Zone()
	return moment.Sub(change) < time.Duration(before-after)*time.Second
}

// Latest returns the last time of the series that is not after now. first must be a time of the series that is not after now either.
// It is a binary search, so years of missed times cost little.
func (t Table) Latest(first, now time.Time) time.Time {
	latest, end := first, now // no time is between end and now
	for next := t.After(latest); !next.After(end); next = t.After(latest) {
		middle := next.Add(end.Sub(next) / 2)
		// If the first time after the middle is beyond the end, the later half has no time. Continue in the earlier half.
		if latest = t.After(middle); latest.After(end) {
			latest, end = next, middle
		}
	}
	return latest
}
