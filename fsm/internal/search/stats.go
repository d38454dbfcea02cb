package search

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// Statistics add up the tallies of runs. A tally has the counts of one run, such as its tokens and tool calls.
//
// A tool call can get its result in a later run of the thread, for example after an approval. That is a late result. Tally.Waits
// reports whether a run has a call without a result, and Tally.Late has the run's results for the calls of earlier runs. Runs are
// counted from the newest to the oldest, so a late result is usually known before its call. But a filter can leave the later runs
// out. Then addLaterResults "follows" the thread, which means that it reads these runs.
//
// Stats.Waits is something else: it counts the open runs that have no host, by the reason for which they wait.

// Stats computes the statistics of the selected runs that the caller may read. It begins with the newest run, and stops
// after [Settings.ScanTime] or after some requests to the archive. It never stops between two runs that started in the same
// millisecond. So a request with the result's Since as its Until continues exactly there.
func (f *Finder) Stats(ctx context.Context, filter event.RunFilter, may event.Readable) (event.Stats, error) {
	c := statsRequest{scan: f.newScan(f.throttle.begin()), filter: &filter, may: &may, sum: projection.NewStatistics()}
	defer c.pace.end()
	// Each of these filters can select a run without selecting the later runs of its thread.
	if filter.Status != "" || filter.Until != nil || filter.Prefix != "" || filter.Agent != "" || !filter.Metadata.IsZero() {
		c.followed = make(map[event.ThreadID]event.Ordinal)
	}
	stoppedAt, err := c.run(ctx, time.Now().Add(f.settings.ScanTime))
	stats := c.sum.Stats()
	stats.ArchivedRuns, stats.Complete, stats.Waits = c.skipped, stoppedAt == nil, c.waits
	if since := cmp.Or(stoppedAt, filter.Since); since != nil {
		stats.Since = *since
	}
	return stats, f.state.StopIfDamaged(err)
}

// statsRequest is one request for statistics. Its scan finds the runs and their tallies, in the search index if it can. The
// scan's pace makes it rest from time to time, to limit its use of the processors.
type statsRequest struct {
	*scan
	filter  *event.RunFilter
	sum     *projection.Statistics
	skipped uint64 // the runs that were left out, because the archive could not be read
	waits   map[event.WaitReason]uint64
	may     *event.Readable
	// followed has for each thread the oldest run for which addLaterResults has read the later runs, so that none is read twice.
	// A nil map means that no thread needs to be followed, because the filter selects all later runs anyway.
	followed map[event.ThreadID]event.Ordinal
}

// run counts the runs. If the time is not enough for all, it returns when the oldest counted run started.
func (c *statsRequest) run(ctx context.Context, deadline time.Time) (stoppedAt *event.Time, err error) {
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
		// The head, which is a run's stored state, was not read if the run was found through its row in a catalog (r.cat). A
		// catalog is a file of the search index. The next runs will be found there, too, so read all its tallies with one access.
		if r.head.Run == nil {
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
	// The thread is needed only to match calls with late results. Otherwise its string is not allocated.
	var thread event.ThreadID
	if tally.Waits() || len(tally.Late) > 0 {
		thread = event.ThreadID(threadID)
	}
	if c.filter.Tool == "" || tally.Called(c.filter.Tool) {
		if c.followed != nil && tally.Waits() {
			tally = tally.Clone() // the tally is valid only until the next one is read, which addLaterResults does
			if err := c.addLaterResults(ctx, r); err != nil {
				return err
			}
		}
		c.sum.Add(tally, thread, r.status, r.isImported())
		c.countWait(r)
	}
	// Keep this run's late results for the older runs, which are counted next. With c.followed, addLaterResults does that.
	if c.followed == nil {
		c.sum.AddLateResults(tally, thread)
	}
	return nil
}

// countWait counts why an open run has no host, if it has none.
func (c *statsRequest) countWait(r *foundRun) {
	if r.status != event.StatusRunning {
		return
	}
	if reason := waitOf(c.finder.state, r.sid); reason != "" {
		if c.waits == nil {
			c.waits = make(map[event.WaitReason]uint64)
		}
		c.waits[reason]++
	}
}

// runsAfterCall is in how many later runs statistics with a filter look for the result of a call. It is nearly always
// in the next one.
const runsAfterCall = 10

// addLaterResults counts the tool results that the runs after run in its thread have for earlier calls. It ignores the filter, because
// a call has failed whichever run says so.
func (c *statsRequest) addLaterResults(ctx context.Context, run *foundRun) error {
	if exists, err := c.readHead(run); !exists {
		return err
	}
	head := run.head
	last, followed := c.followed[head.Thread]
	c.followed[head.Thread] = head.Ordinal
	var later []*projection.Tally
	for next, err := range read.ListRuns(ctx, c.finder.state, event.RunQuery{ThreadID: head.Thread, Ascending: true}, head.SID, nil) {
		if err == nil {
			err = c.pace.step(ctx)
		}
		if err != nil {
			return err
		}
		// The runs after last were already read, when a newer run of this thread was followed.
		if len(later) == runsAfterCall || followed && next.Ordinal > last {
			break
		}
		if !readable(next, c.may) {
			continue
		}
		tally, _, err := c.tally(ctx, c.found(next))
		if err != nil && !errors.Is(err, errSkipped) {
			return err
		}
		if tally != nil {
			later = append(later, tally.Clone())
		}
	}
	// The statistics need the late results of the newest run first.
	for _, tally := range slices.Backward(later) {
		c.sum.AddLateResults(tally, head.Thread)
	}
	return nil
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
