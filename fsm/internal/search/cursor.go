package search

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
)

// searchCursor says where a search continues. It has only facts about a run that the caller may read. It must not have
// the run's stream id, because that is a log index and shows how much others have written.
type searchCursor struct {
	started event.Time // in the log
	run     uint64     // the hash of the run's id
	passed  int        // how many matches of the run the earlier pages have used
}

func (c searchCursor) String() string { return fmt.Sprintf("%d-%016x-%d", c.started, c.run, c.passed) }

// parseSearchCursor returns nil for the first page.
func parseSearchCursor(text string) (*searchCursor, error) {
	if text == "" {
		return nil, nil
	}
	parts := strings.Split(text, "-")
	if len(parts) != 3 {
		return nil, reads.ErrBadCursor
	}
	started, startedErr := strconv.ParseUint(parts[0], 10, 62)
	run, runErr := strconv.ParseUint(parts[1], 16, 64)
	passed, passedErr := strconv.ParseUint(parts[2], 10, 31)
	if startedErr != nil || runErr != nil || passedErr != nil {
		return nil, reads.ErrBadCursor
	}
	return &searchCursor{event.Time(started), run, int(passed)}, nil
}

// start returns the stream id after which a page begins. A search goes from the newest run to the oldest, so this id is just
// above that of the page's first run.
//
// The cursor has no stream id, so start must find the cursor's run again. It looks only among the runs that the caller may read
// and that started in the cursor's millisecond, so an invented cursor says nothing about other runs. If the run was deleted, the
// page begins with the newest run of that millisecond. Then hits can be repeated, but none is lost.
func (s *search) start(ctx context.Context, from *searchCursor) (stored.StreamID, error) {
	if from == nil {
		return stored.StreamID{}, nil
	}
	// untilCursor skips most of the runs that started after the cursor's millisecond. The loop below skips the rest.
	after, err := untilCursor(s.finder.state, new(from.started+1))
	if err != nil {
		return after, err
	}
	ids := event.RunFilter{Prefix: s.query.Prefix, ThreadID: s.query.ThreadID} // the run's status can have changed
	for r, err := range readableRuns(ctx, s.finder.state, s.may, &ids, after) {
		if err == nil {
			err = s.pace.step(ctx)
		}
		switch {
		// The cursor's millisecond is over, and its run was not found.
		case err != nil || r.StartedAt < from.started:
			return after, err
		// This run is newer than the cursor, so an earlier page had it.
		case r.StartedAt > from.started:
			after = r.SID
		// This is the cursor's run. The page must include it.
		case read.IDHash(r.ID) == from.run:
			return stored.StreamID(nextSID(event.SID(r.SID))), nil
		}
	}
	return after, nil
}
