package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
)

// In a replay, a host writes a run again from its first event, and only the events that the log lacks are appended.
//
// storedRun lets a replay read the events that a run already has, to compare them with the replayed ones. It reads them
// page by page, and caches one page. It also keeps the run's tail, so it sends no request for an offset beyond that.
type storedRun struct {
	c     *Client
	id    event.RunID
	found bool      // the run exists
	run   event.Run // as of the last refresh
	page  []event.Record
	limit int // of the next page
}

// pageBytes is the approximate size of one page. A request can only limit the number of events, and one event
// may have 16 MiB. So the limit is computed from the size of the page before.
const pageBytes = 1 << 20

// refresh reads the current tail of the run.
func (l *storedRun) refresh(ctx context.Context) error {
	run, err := l.c.Run(ctx, l.id, View{Linearizable: true})
	if errors.Is(err, event.ErrRunNotFound) {
		return nil // the first append creates the run or is rejected
	}
	if err == nil {
		l.found, l.run = true, run
	}
	return err
}

// advanceTail records the new tail after an append of this replay.
func (l *storedRun) advanceTail(tail event.Offset) { l.run.Tail = max(l.run.Tail, tail) }

// Record returns the record at an offset; see [alignment.Stored].
func (l *storedRun) Record(ctx context.Context, at event.Offset) (event.Record, bool, error) {
	if len(l.page) > 0 && at >= l.page[0].Offset && at <= l.page[len(l.page)-1].Offset {
		return l.page[at-l.page[0].Offset], true, nil
	}
	if at >= l.run.Tail {
		return event.Record{}, false, nil
	}
	page, err := l.c.Events(ctx, l.id, EventsQuery{From: at, Limit: l.limit, MinOffset: l.run.Tail})
	if err != nil {
		return event.Record{}, false, err
	}
	if l.page = page.Records; len(l.page) == 0 {
		return event.Record{}, false, fmt.Errorf("the server did not return event %d of a run with %d events", at, l.run.Tail)
	}
	size := 1 // not 0, because it is a divisor
	for _, rec := range l.page {
		size += len(rec.Raw)
	}
	// Ask next for as many events of this average size as fit into pageBytes. The limit at most doubles from page to
	// page, because later events can be larger, and never exceeds 5000.
	l.limit = min(len(l.page)*pageBytes/size+1, 2*len(l.page), 5000)
	return l.page[0], true, nil
}
