package tail

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/internal/sse"
	"github.com/runlog/runlog/projection/connect"
)

// tail streams a run to one reader: every event from its cursor on, once and in order.
//
// Say a run has the events 0 to 5, and a reader requests ?from=4. The cursor, sel.from, is 4. The tail reads a page with the
// events 4 and 5, and writes it. The cursor is now 6, and so is page.Tail, the offset after the run's last event. So the tail
// sleeps until the run changes, and then reads from 6. Nothing is queued for it, and it holds at most one page in memory.
//
// A tail ends when it has sent all that was requested. It ends early when the gateway drains, when the reader needs longer than
// FlushTimeout for a write, or when the reader disconnects. The reader then continues from its cursor. A Finite tail, which sends
// only the stored events, aborts its response if it ends early.
type tail struct {
	flow.Feed // the response
	api       *API
	sel       selection
	frame     framer // encodes an event for the response
	sent      int    // the number of events that were sent

	snapshot  snapshotOptions // for a reader that gets a snapshot instead of the earlier events (connect.go)
	converter *connect.Joined // makes the later events fit that snapshot; nil without one
	buffer    *sharedBuffer   // shared with the other tails at the end of the run (tail_sharing.go), or nil
}

// serve responds to the request. It returns an error only if the response has not begun.
func (t *tail) serve() error {
	end, err := t.Live.Admit(t.C)
	if err != nil {
		return err
	}
	defer end()
	t.Watch = t.api.Reader.Watch(t.sel.run)
	defer t.Watch.Close()
	err = t.run(t.C.Request.Context())
	return t.Finish(err, "tail", "run", t.sel.run, "offset", t.sel.from)
}

// run streams from the first read to the end.
func (t *tail) run(ctx context.Context) error {
	hasBody, err := t.start(ctx)
	if !hasBody || err != nil {
		return err
	}
	return t.sendEvents(ctx)
}

// sendEvents writes the body of the response, until the tail ends.
func (t *tail) sendEvents(ctx context.Context) error {
	defer t.leaveBuffer()
	var forFanOut *flow.Direct // the reader's connection, once one goroutine can write to it for all waiting tails
	// Pump calls the function until it returns End. After Again it does so at once, and after Wait when the run has changed.
	err := t.Pump(ctx, !t.Finite, func() (flow.Next, error) {
		next, err := t.step(ctx)
		if next == flow.Wait && !t.Finite && t.sharesBuffer() {
			if forFanOut = t.Direct(); forFanOut != nil {
				return flow.End, err // this ends only Pump, not the response
			}
		}
		return next, err
	})
	if err != nil || forFanOut == nil {
		return err
	}
	return t.continueInFanOut(ctx, forFanOut)
}

// step sends the next page of the run, and says how to go on.
func (t *tail) step(ctx context.Context) (flow.Next, error) {
	page, err := t.sendNextPage(ctx)
	switch {
	case err != nil || t.over(&page):
		return flow.End, err
	case t.sel.from < page.Tail:
		return flow.Again, nil
	}
	t.joinBuffer()
	return flow.Wait, nil
}

// over reports whether everything that was requested has been sent.
func (t *tail) over(p *event.Page) bool {
	if t.sel.limit > 0 && t.sent >= t.sel.limit {
		return true
	}
	return t.sel.from >= p.Tail && (p.Ended || t.Finite)
}

// sendNextPage reads the events at the cursor, writes them, and moves the cursor. The returned page has no records.
func (t *tail) sendNextPage(ctx context.Context) (event.Page, error) {
	if t.sharesBuffer() {
		if page, done, err := t.sendShared(ctx); done {
			return page, err
		}
	}
	maxRecords := flow.ChunkRecords
	if t.sel.limit > 0 {
		maxRecords = min(maxRecords, t.sel.limit-t.sent)
	}
	// Reserve memory for the page. It gets less if tails with slow readers hold much.
	maxBytes, free := t.Live.Piece(flow.ChunkBytes)
	defer free()
	page, err := t.api.Reader.Records(ctx, t.sel.run, t.sel.from, maxRecords, maxBytes)
	if errors.Is(err, event.ErrOffsetOutOfRange) && !t.Finite {
		return event.Page{}, t.Open() // this node has replaced its state, as in a repair, and has not caught up yet
	}
	if err != nil || len(page.Records) == 0 {
		return page, err
	}
	// Open begins the response, unless it has begun already.
	if err := t.Open(); err != nil {
		return page, err
	}
	n := len(page.Records)
	if err := t.sendRecords(ctx, &page); err != nil {
		return page, err
	}
	t.advance(n)
	return page, nil
}

// advance moves the cursor past n events that were sent.
func (t *tail) advance(n int) {
	t.sel.from += event.Offset(n)
	t.sent += n
	t.Live.EventsTailed.Add(float64(n))
}

// sendRecords writes the records of a page. It also removes them from the page: a write can take long, and
// needs only the encoded bytes.
func (t *tail) sendRecords(ctx context.Context, page *event.Page) error {
	records := page.Records
	page.Records = nil
	if t.converter != nil {
		return t.sendJoined(ctx, records)
	}
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	for i := range records {
		if i == len(records)-1 && flow.IsLarge(1, records[i].Raw) { // a large event ends its page
			return t.sendLarge(*buf, records[i])
		}
		*buf = t.frame.append(*buf, &records[i])
	}
	return t.Send(*buf)
}

// sendLarge writes the encoded events in before, and then a record that is too large to copy for each reader.
func (t *tail) sendLarge(before []byte, r event.Record) error {
	// All readers of this event use one copy of it.
	raw, free := t.Live.Share(LargeName(t.sel.run, r.Offset), r.Raw)
	defer free()
	head, end := t.frame.around(r)
	if len(before) > 0 {
		if err := t.Send(before); err != nil {
			return err
		}
	}
	return t.SendLarge(head, raw, end, sse.Flatten)
}
