package search

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// Statistics add up the tallies of runs. A tally has the counts of one run, such as its tokens and tool calls. A call can span
// several runs, so the calls are counted thread by thread: see stats_thread_calls.go.

// Stats is [Finder.StatsBy] for a query that has only a filter, and for a caller whose runs all pass on their values.
func (f *Finder) Stats(ctx context.Context, filter event.RunFilter, may reads.Readable) (event.Stats, error) {
	return f.StatsBy(ctx, event.StatsQuery{RunFilter: filter}, may, func(event.Verb, event.RunID, event.ThreadID) bool { return true })
}

// StatsBy computes the statistics of the selected runs among those in may. It begins with the latest start, and stops
// after [Settings.ScanTime], after some requests to the archive, or after [maxCauseTextBytes]. It never stops between two runs that
// started in the same millisecond. So a request with the result's Since as its Until continues exactly there.
//
// allows decides about the runs that pass on values, and about exceptions.
func (f *Finder) StatsBy(ctx context.Context, q event.StatsQuery, may reads.Readable, allows reads.Allows) (event.Stats, error) {
	intervals, err := newIntervals(&q)
	if err != nil {
		return event.Stats{}, err
	}
	q.Tool = event.ShortName(q.Tool)
	sc, sum := f.newScan(f.throttle.begin()), projection.NewStatistics()
	defer sc.pace.end()
	c := statsRequest{
		scan: sc, filter: &q.RunFilter, walked: &q.RunFilter, may: &may, threads: make(map[event.ThreadID]*scannedThread),
		sum: sum, pricing: newPricing(f.settings.Prices, sum), intervals: intervals, groups: newGroups(q.By, sc, allows),
	}
	if !q.OwnValues {
		c.inherited, c.walked = newInheritedFilter(q.Metadata, q.Agent, sc, allows), new(q.RunFilter)
		c.walked.Metadata, c.walked.Agent = event.Labels{}, ""
	}
	// The request's budget is only for the response. The reads of runs have their own limit: see [maxLargeRuns].
	c.reserve = func(bytes int) error { return memory.Reserve(ctx, memory.Need{Bytes: int64(bytes)}) }
	reading := memory.WithoutBudget(ctx)
	stoppedAt, err := c.countRuns(reading)
	if err == nil {
		err = c.countRemainingThreads(reading)
	}
	if err == nil {
		err = c.reserveMemory()
	}
	if err != nil {
		return event.Stats{}, f.state.StopIfDamaged(err)
	}
	return c.result(stoppedAt), nil
}

// statsRequest is one request for statistics. Its scan finds the runs and their tallies, in the search index if it can. The
// scan's pace makes it rest from time to time, to limit its use of the processors.
type statsRequest struct {
	*scan
	filter    *event.RunFilter
	inherited *inheritedFilter // replaces filter.Metadata and filter.Agent
	walked    *event.RunFilter // filter without what inherited replaces
	may       *reads.Readable

	sum         *projection.Statistics
	pricing     *pricing
	intervals   *intervals
	groups      *groups
	skipped     uint64                      // the runs that were left out, because the archive could not be read
	withoutHost map[event.WaitReason]uint64 // the open runs that have no host, by the reason

	deferred   deferredRuns // see stats_start_order.go
	revisited  revisitedCatalogs
	prefetched int // the next runs that need no prefetch

	reserve  func(bytes int) error // waits for memory
	reserved int                   // the bytes of the response for which it has memory

	threads map[event.ThreadID]*scannedThread // those whose first run has not come yet
	spare   []*scannedThread                  // counted ones, whose memory the next threads use
	tallies []projection.ThreadTally          // a buffer of countThread
}

func (c *statsRequest) result(stoppedAt *event.Time) event.Stats {
	stats := c.sum.Stats()
	stats.ArchivedRuns, stats.Complete, stats.Waits = c.skipped, stoppedAt == nil, c.withoutHost
	if since := cmp.Or(stoppedAt, c.filter.Since); since != nil {
		stats.Since = *since
	}
	until := c.finder.state.Clock().Now + 1
	if c.filter.Until != nil {
		until = min(until, *c.filter.Until)
	}
	stats.Intervals = c.intervals.result(stats.Since, until, c.pricing)
	c.groups.addTo(&stats, c.pricing)
	c.pricing.addTotals(&stats)
	return stats
}

// reserveMemory waits until the node has the memory for the response so far.
func (c *statsRequest) reserveMemory() error {
	size := c.sum.Size() + c.pricing.size() + c.groups.size() + len(c.deferred)*deferredRunBytes + c.revisited.bytes
	if size <= c.reserved {
		return nil
	}
	c.reserved = max(size, 2*c.reserved) // so it waits only a few times
	return c.reserve(c.reserved)
}

// maxDetailsBytes is the size of a catalog's tallies up to which they are read with one access. Larger ones are so large each that
// an access more does not matter.
const maxDetailsBytes = 4 << 20

// fewTallies is how many tallies of a catalog are read one by one, if the request may need only these.
const fewTallies = 32

// readTalliesWith reads all tallies of the run's catalog with one access, if the next runs will be found there, too.
func (c *statsRequest) readTalliesWith(r *foundRun) {
	if r.cat == nil {
		return
	}
	r.cat.tallied++
	needsAll := r.head.Run == nil && c.inherited == nil && r.startedAt == r.loggedAt
	if (needsAll || r.cat.tallied > fewTallies) && r.cat.DetailsSize() <= maxDetailsBytes {
		_ = r.cat.ReadDetails() // after an error, each row is tried alone
	}
}

// countRuns counts the runs, the latest start first. If the time is not enough for all, it returns when the oldest counted run
// started.
func (c *statsRequest) countRuns(ctx context.Context) (stoppedAt *event.Time, err error) {
	limit, oldest := pageLimit{scan: c.scan}, event.Time(0)
	for r, err := range c.byStart(c.siftedRuns(ctx, c.may, c.walked, c.inherited, stored.StreamID{})) {
		switch {
		case err != nil:
			return nil, err
		// The time begins with the first run, because each page first collects the runs with a recorded start.
		case limit.deadline.IsZero():
			limit.deadline = time.Now().Add(c.finder.settings.ScanTime)
		// The request has used its time or its room for texts, and all runs of the last millisecond are counted.
		case (limit.reached() || c.groups.hasEnoughTexts()) && r.startedAt < oldest:
			return &oldest, nil
		}
		oldest = r.startedAt
		c.readTalliesWith(r)
		c.prefetch(ctx, r)
		if err := c.add(ctx, r); errors.Is(err, errSkipped) {
			c.skipped++
		} else if err != nil {
			return nil, err
		}
		if err := c.reserveMemory(); err != nil {
			return nil, err
		}
		limit.count(r)
	}
	return nil, nil
}

// add adds one run to the statistics, unless it was deleted or a filter excludes it. The error is errSkipped if the run cannot be
// read from the archive.
func (c *statsRequest) add(ctx context.Context, r *foundRun) error {
	if isSelected, err := c.inherited.selects(ctx, r); !isSelected {
		return err
	}
	tally, threadID, err := c.tally(ctx, r)
	if tally == nil {
		return err
	}
	calls := projection.ThreadTally{Tally: tally, Counted: c.filter.Tool == "" || tally.Called(c.filter.Tool), Imported: r.isImported()}
	var countsIn subtotals
	if calls.Counted {
		group, err := c.groups.of(ctx, r, threadID, tally)
		if err != nil {
			return err
		}
		countsIn = subtotals{c.intervals.at(r.startedAt), group}
		c.sum.AddRun(tally, r.status)
		countsIn.addRun(r, tally, c.pricing)
		c.countWait(r, countsIn)
	}
	return c.addToThread(ctx, threadID, r, calls, countsIn)
}

// countWait counts why an open run has no host, if it has none.
func (c *statsRequest) countWait(r *foundRun, countsIn subtotals) {
	if r.status != event.StatusRunning {
		return
	}
	if reason := waitOf(c.finder.state, r.sid); reason != "" {
		if c.withoutHost == nil {
			c.withoutHost = make(map[event.WaitReason]uint64)
		}
		c.withoutHost[reason]++
		countsIn.addQueued()
	}
}

// waitOf returns what a run waits for, or "" if it has a host or has ended. The caller must not hold the lock.
func waitOf(s *state.State, sid stored.StreamID) event.WaitReason {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	if e := s.OpenRuns.BySID[sid]; e != nil {
		return s.OpenRuns.Waits(s.Agents.Load())(e)
	}
	return ""
}
