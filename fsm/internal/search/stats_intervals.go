package search

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/timetable"
)

// calendar divides time into the hours or days of a time zone.
type calendar struct {
	zone   *time.Location
	length time.Duration // without a change of the clocks
}

// quarterHour divides all offsets of time zones, and the times at which they change.
const quarterHour = event.Time(15 * time.Minute / time.Millisecond)

// around returns the interval that contains t. It searches for the bounds, because a computed local time such as midnight can be
// missing, or can occur twice.
func (c calendar) around(t event.Time) (start, end event.Time) {
	start = t - t%quarterHour
	own := c.labelOf(start)
	for end = start + quarterHour; c.labelOf(end) == own; {
		end += quarterHour
	}
	for c.labelOf(start-quarterHour) == own {
		start -= quarterHour
	}
	return start, end
}

// intervalLabel is the same for all times of an interval, and differs from that of its neighbours.
type intervalLabel struct {
	wallClock int64 // the beginning of the local hour or day, in seconds
	offset    int   // tells the two hours apart that have the same name when summer time ends
}

func (c calendar) labelOf(t event.Time) intervalLabel {
	utc := time.UnixMilli(int64(t))
	_, offset := utc.In(c.zone).Zone()
	label := intervalLabel{wallClock: utc.Add(time.Duration(offset) * time.Second).Truncate(c.length).Unix()}
	if c.length == time.Hour {
		label.offset = offset
	}
	return label
}

// intervals divides the runs of a request by their start. It is nil if the request has no intervals.
type intervals struct {
	calendar
	used []*interval // those with runs, the newest first
}

type interval struct {
	start, end event.Time
	subtotal
}

func newIntervals(q *event.StatsQuery) (*intervals, error) {
	if q.Interval == "" {
		return nil, nil
	}
	all := &intervals{calendar: calendar{time.UTC, time.Hour}}
	if q.Interval == event.IntervalDay {
		all.length = 24 * time.Hour
	}
	var err error
	if q.TimeZone != "" {
		all.zone, err = timetable.LoadZone(q.TimeZone)
	}
	return all, err
}

// at returns the subtotal for a run. The newest run comes first.
func (all *intervals) at(startedAt event.Time) *subtotal {
	if all == nil {
		return nil
	}
	if n := len(all.used); n == 0 || startedAt < all.used[n-1].start {
		start, end := all.around(startedAt)
		all.used = append(all.used, &interval{start: start, end: end})
	}
	return &all.used[len(all.used)-1].subtotal
}

// maxEmptyIntervals is the length of a period above which the result begins with the oldest run. A period can begin in 1970.
const maxEmptyIntervals = 10_000

// result returns all intervals from since to before until, and any later ones up to the newest run.
func (all *intervals) result(since, until event.Time, pricing *pricing) []event.IntervalStats {
	if all == nil {
		return nil
	}
	isLong := int64(until-since) > maxEmptyIntervals*all.length.Milliseconds()
	used, list := all.used, []event.IntervalStats{}
	if isLong && len(used) == 0 {
		return list
	}
	if isLong {
		since = used[len(used)-1].start
	}
	for t := since; t < until || len(used) > 0; {
		next := new(interval)
		if oldest := len(used) - 1; oldest >= 0 && used[oldest].start <= t {
			next, used = used[oldest], used[:oldest]
		} else {
			next.start, next.end = all.around(t)
		}
		list = append(list, event.IntervalStats{Start: next.start, End: next.end, Subtotal: next.result(pricing)})
		t = next.end
	}
	return list
}
