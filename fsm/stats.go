package fsm

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// Stats computes the statistics of the selected runs that the caller may read. It begins with the newest run, and stops
// after Config.ScanTime. It never stops between two runs that started in the same millisecond. So a request with the
// answer's Since as its Until continues exactly there.
func (f *Finder) Stats(ctx context.Context, filter event.RunFilter, may event.Readable) (event.Stats, error) {
	deadline := time.Now().Add(f.scanTime)
	p, err := f.pacer.begin(ctx)
	defer p.end()
	if err != nil {
		return event.Stats{}, err
	}
	c := counting{finder: f, filter: &filter, may: &may, pace: p, sum: projection.NewStatistics()}
	if filter.Status != "" || filter.Until != nil || filter.Prefix != "" {
		c.followed = make(map[event.ThreadID]event.Ordinal)
	}
	reached, err := c.run(ctx, deadline)
	stats := c.sum.Stats()
	stats.ArchivedRuns, stats.Complete = c.archived, reached == nil
	if since := cmp.Or(reached, filter.Since); since != nil {
		stats.Since = *since
	}
	return stats, f.state.noteDamage(err)
}

// counting is one request for statistics.
type counting struct {
	finder   *Finder
	filter   *event.RunFilter
	pace     *pace
	sum      *projection.Statistics
	archived uint64
	may      *event.Readable
	// followed has for each thread the oldest run whose later runs were read for results. It is nil if the filter
	// selects all later runs anyway.
	followed map[event.ThreadID]event.Ordinal
}

// run counts the runs. If the time is not enough for all, it returns when the oldest counted run started.
func (c *counting) run(ctx context.Context, deadline time.Time) (reached *event.Time, err error) {
	after, err := untilCursor(c.finder.state, c.filter.Until)
	if err != nil {
		return nil, err
	}
	for r, err := range readableRuns(ctx, c.finder.state, c.may, c.filter, after) {
		if err == nil {
			err = c.pace.step(ctx)
		}
		switch {
		case err != nil || c.filter.Since != nil && r.StartedAt < *c.filter.Since: // log time never goes back
			return nil, err
		case c.filter.Until != nil && r.StartedAt >= *c.filter.Until:
			continue
		case reached != nil && r.StartedAt < *reached && time.Now().After(deadline):
			return reached, nil
		}
		reached = &r.StartedAt
		if err := c.add(ctx, r); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (c *counting) add(ctx context.Context, r listedRun) error {
	tally, archived, err := c.finder.tallyListed(ctx, r, c.pace)
	if archived {
		c.archived++
	}
	if tally == nil {
		return err
	}
	if c.filter.Tool == "" || tally.Called(c.filter.Tool) {
		if c.followed != nil && tally.Waits() {
			if err := c.follow(ctx, r); err != nil {
				return err
			}
		}
		_, imported := event.ImportOf(r.Metadata)
		c.sum.Add(tally, r.Thread, r.Status, imported)
	}
	if c.followed == nil {
		c.sum.AddLateResults(tally, r.Thread)
	}
	return nil
}

// runsAfterCall is in how many later runs statistics with a filter look for the result of a call. It is nearly always
// in the next one.
const runsAfterCall = 10

// follow notes the late results of the runs after r in its thread. It ignores the filter, because a call has failed
// whichever run says so.
func (c *counting) follow(ctx context.Context, r listedRun) error {
	last, followed := c.followed[r.Thread]
	c.followed[r.Thread] = r.Ordinal
	var later []*projection.Tally
	for next, err := range listRuns(ctx, c.finder.state, event.RunQuery{ThreadID: r.Thread, Ascending: true}, r.SID, nil) {
		if err == nil {
			err = c.pace.step(ctx)
		}
		if err != nil {
			return err
		}
		if len(later) == runsAfterCall || followed && next.Ordinal > last {
			break
		}
		if !next.readable(c.may) {
			continue
		}
		tally, _, err := c.finder.tallyListed(ctx, next, c.pace)
		if err != nil {
			return err
		}
		if tally != nil {
			later = append(later, tally)
		}
	}
	for _, tally := range slices.Backward(later) {
		c.sum.AddLateResults(tally, r.Thread)
	}
	return nil
}
