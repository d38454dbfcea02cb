package stats

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/runlog/runlog/event"
)

// Report has the statistics of a whole period.
type Report struct {
	Query event.StatsQuery
	Zone  *time.Location // of the intervals

	// [Report.Read] sets the rest.
	Stats event.Stats
	until event.Time // the end of the period, or the time of the first request
	pages int
}

// Read requests pages until it has the whole period. A node counts for about one second, from the newest run back.
func (r *Report) Read(ctx context.Context, readPage func(context.Context, event.StatsQuery) (event.Stats, error)) (err error) {
	q, now := r.Query, event.Time(time.Now().UnixMilli())
	if r.until = now; q.Until != nil {
		r.until = min(now, *q.Until)
	}
	r.Stats, err = readPage(ctx, q)
	q.Since = new(q.Start(now)) // the default would move with Until
	for r.pages = 1; err == nil && !r.Stats.Complete; r.pages++ {
		q.Until = new(r.Stats.Since)
		var older event.Stats
		if older, err = readPage(ctx, q); err == nil {
			addPage(&r.Stats, &older, q.By)
		}
	}
	return err
}

// isPartial reports whether the period covers only a part of an interval.
func (r *Report) isPartial(interval *event.IntervalStats) bool {
	return interval.Start < r.Stats.Since || interval.End > r.until
}

func (r *Report) localTime(t event.Time) time.Time { return time.UnixMilli(int64(t)).In(r.Zone) }

// PrintNotes says what the figures lack.
func (r *Report) PrintNotes(w io.Writer) {
	if printGaps(w, &r.Stats) && r.Query.By != "" && r.Query.By != event.ByCause {
		fmt.Fprintln(w, "A group with an incomplete sum can belong higher in the ranking.")
	}
	if complete := r.Stats.GroupsComplete; complete != nil && !*complete {
		fmt.Fprintf(w, "The ranking is incomplete: there are more than %d groups. The last row has the rest, which can include runs of any group.\n", event.MaxGroups)
	}
	if r.Query.By == event.ByCause {
		r.printCauseNotes(w)
	}
	if r.pages > 1 {
		fmt.Fprintf(w, "The period needed %d requests. Percentiles that span several of them are left out.\n", r.pages)
	}
}
