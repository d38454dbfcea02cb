package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
)

// The change feed is a stream with one message for each change of a run, across all runs. It is kept for a day. This file
// reads it from this node's state, and filters it by what the caller may see.

// changesGone is the error for changes that are no longer kept.
type changesGone struct {
	From  event.Offset `json:"from"`
	First event.Offset `json:"first"` // the oldest kept
	Tail  event.Offset `json:"tail"`
}

// Error names the oldest change that is kept.
func (e *changesGone) Error() string {
	return fmt.Sprintf("change %d is older than a day or from before a restore; list the runs again. The oldest change is %d", e.From, e.First)
}

// Problem returns the problem's code and fields.
func (e *changesGone) Problem() (code string, fields any) { return response.CodeChangesGone, e }

// Changes is the stream of changes in this node's state.
type Changes struct {
	State interface {
		Changes(ctx context.Context, from event.Offset, max int) (reads.ChangePage, error)
		WatchChanges() flow.Watch
	}
	// Prefix and ThreadPrefix limit Visible to the runs that have them.
	Prefix, ThreadPrefix string
	// Until is a deadline for Visible while it finds only changes that the caller does not get. At that time, it returns an
	// empty page. If Until is zero, Visible reads to the tail.
	Until time.Time
}

// Read reads the stream of changes from an offset, from this node's state. If the offset is no longer kept,
// the error is a [*changesGone]. If it is after the tail that this node knows, the error is an
// [*event.OffsetOutOfRange]. All protocols that serve the stream use this method.
func (feed Changes) Read(ctx context.Context, from event.Offset, limit int) (reads.ChangePage, error) {
	page, err := feed.State.Changes(ctx, from, limit)
	switch {
	case err != nil:
		return page, err
	case from < page.First:
		return page, &changesGone{from, page.First, page.Tail}
	case from > page.Tail:
		return page, &event.OffsetOutOfRange{Offset: from, Tail: page.Tail}
	}
	return page, nil
}

// VisibleChanges is a part of the stream, as one caller may see it.
type VisibleChanges struct {
	Changes     []event.Change
	Offsets     []event.Offset // of the changes
	Next        event.Offset   // where the next read begins
	First, Tail event.Offset   // as in reads.ChangePage
}

// Visible is like Read, but leaves out changes of runs that the caller may not see. It reads on until there is something
// to show, or to the tail.
func (feed Changes) Visible(ctx context.Context, from event.Offset, limit int) (v VisibleChanges, err error) {
	_, visible, err := access.ListRuns(access.Of(ctx))
	if err != nil {
		return v, err
	}
	wanted := event.RunQuery{Prefix: feed.Prefix, ThreadPrefix: feed.ThreadPrefix}
	v.Next = from
	for readLimit := limit; ; readLimit = max(limit, readLimitWhileSkipping) {
		page, err := feed.Read(ctx, v.Next, readLimit)
		if err != nil {
			return v, err
		}
		// Next also moves past the changes that are filtered out, so that the next read does not see them again.
		for i := 0; i < len(page.Changes) && len(v.Changes) < limit; i, v.Next = i+1, v.Next+1 {
			if c := &page.Changes[i]; visible(c.RunID, c.ThreadID) && wanted.HasPrefixes(c.RunID, c.ThreadID) {
				v.Changes, v.Offsets = append(v.Changes, *c), append(v.Offsets, v.Next)
			}
		}
		v.First, v.Tail = page.First, page.Tail
		if len(v.Changes) > 0 || len(page.Changes) == 0 || !feed.Until.IsZero() && !time.Now().Before(feed.Until) {
			return v, nil
		}
	}
}

// readLimitWhileSkipping is how many changes Visible reads at once after a page without one to show.
const readLimitWhileSkipping = 1000

// Watch subscribes to the stream.
func (feed Changes) Watch() flow.Watch { return feed.State.WatchChanges() }

// Bounds returns the oldest offset kept and the tail.
func (feed Changes) Bounds(ctx context.Context) (first, tail event.Offset, err error) {
	page, err := feed.State.Changes(ctx, 0, 1)
	return page.First, page.Tail, err
}
