package search

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// Statistics add up the tallies of runs. A tally has the counts of one run, such as its tokens and tool calls. A call can span
// several runs, so the calls are counted thread by thread: see stats_thread_calls.go.

// Stats computes the statistics of the selected runs that the caller may read. It begins with the newest run, and stops
// after [Settings.ScanTime] or after some requests to the archive. It never stops between two runs that started in the same
// millisecond. So a request with the result's Since as its Until continues exactly there.
func (f *Finder) Stats(ctx context.Context, filter event.RunFilter, may event.Readable) (event.Stats, error) {
	c := statsRequest{scan: f.newScan(f.throttle.begin()), filter: &filter, may: &may, sum: projection.NewStatistics()}
	defer c.pace.end()
	c.threads = make(map[event.ThreadID][]scannedRun)
	stoppedAt, err := c.countRuns(ctx, time.Now().Add(f.settings.ScanTime))
	if err == nil {
		err = c.countRemainingThreads(ctx)
	}
	stats := c.sum.Stats()
	stats.ArchivedRuns, stats.Complete, stats.Waits = c.skipped, stoppedAt == nil, c.withoutHost
	if since := cmp.Or(stoppedAt, filter.Since); since != nil {
		stats.Since = *since
	}
	return stats, f.state.StopIfDamaged(err)
}

// statsRequest is one request for statistics. Its scan finds the runs and their tallies, in the search index if it can. The
// scan's pace makes it rest from time to time, to limit its use of the processors.
type statsRequest struct {
	*scan
	filter *event.RunFilter
	may    *event.Readable

	sum         *projection.Statistics
	skipped     uint64                      // the runs that were left out, because the archive could not be read
	withoutHost map[event.WaitReason]uint64 // the open runs that have no host, by the reason

	// threads has the scanned runs of each thread whose first run has not come yet, the newest first.
	threads map[event.ThreadID][]scannedRun
}

// countRuns counts the runs, the newest first. If the time is not enough for all, it returns when the oldest counted run started.
func (c *statsRequest) countRuns(ctx context.Context, deadline time.Time) (stoppedAt *event.Time, err error) {
	after, err := untilCursor(c.finder.state, c.filter.Until)
	if err != nil {
		return nil, err
	}
	limit, oldest := pageLimit{scan: c.scan, deadline: deadline}, event.Time(0)
	for r, err := range c.runs(ctx, c.may, c.filter, after) {
		switch {
		// Log time never goes back, so after the first run before Since, all others are before it, too.
		case err != nil || c.filter.Since != nil && r.startedAt < *c.filter.Since:
			return nil, err
		case c.filter.Until != nil && r.startedAt >= *c.filter.Until:
			continue
		// The request has used its time, and all runs of the last millisecond are counted.
		case limit.reached() && r.startedAt < oldest:
			return &oldest, nil
		}
		oldest = r.startedAt
		// If the run was found in a file of the search index (r.cat), the next runs will be, too. So read all tallies of that file
		// with one access.
		if foundInIndex := r.head.Run == nil; foundInIndex {
			_ = r.cat.ReadDetails() // after an error, each row is tried alone
		}
		if err := c.add(ctx, r); errors.Is(err, errSkipped) {
			c.skipped++
		} else if err != nil {
			return nil, err
		}
		limit.count(r)
	}
	return nil, nil
}

// add adds one run to the statistics, unless it was deleted or the filter for a tool excludes it. The error is errSkipped if the
// run cannot be read from the archive.
func (c *statsRequest) add(ctx context.Context, r *foundRun) error {
	tally, threadID, err := c.tally(ctx, r)
	if tally == nil {
		return err
	}
	isCounted := c.filter.Tool == "" || tally.Called(c.filter.Tool)
	if isCounted {
		c.sum.AddRun(tally, r.status)
		c.countWait(r)
	}
	return c.addToThread(ctx, threadID, r, projection.ThreadTally{Tally: tally, Counted: isCounted, Imported: r.isImported()})
}

// countWait counts why an open run has no host, if it has none.
func (c *statsRequest) countWait(r *foundRun) {
	if r.status != event.StatusRunning {
		return
	}
	if reason := waitOf(c.finder.state, r.sid); reason != "" {
		if c.withoutHost == nil {
			c.withoutHost = make(map[event.WaitReason]uint64)
		}
		c.withoutHost[reason]++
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
