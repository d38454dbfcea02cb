package tail

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/internal/sse"
)

// This file streams the changes of all runs to one reader of GET /v1/changes. f.next is the offset of the next read, and f.sent
// the number of changes sent. f.tail says that the reader has asked to begin at the tail.

// serveStream sends the changes as lines or as server-sent events. If f.Finite is set, it ends at the tail. Otherwise it waits there
// for new changes.
func (f *changeFeed) serveStream(ctx context.Context) error {
	// The reader's position is checked before the response begins. send reads the first page again.
	checkPosition := func() error {
		_, err := f.locate(ctx)
		return err
	}
	shouldServe, err := f.Begin(ctx, checkPosition)
	if !shouldServe || err != nil {
		return err
	}
	if err := f.Open(); err != nil {
		return err
	}
	err = f.Pump(ctx, !f.Finite, func() (flow.Next, error) { return f.send(ctx) }) // calls send until the feed ends
	// If the node ends the stream, a browser reconnects with the same URL, perhaps to another node. With from=tail and no change so
	// far, it would begin at that node's tail, and miss the changes in between. So it gets an event id without data, which it sends
	// back as Last-Event-ID.
	browserLacksPosition := f.SSE && !f.Finite && f.tail && f.sent == 0 && f.next > 0
	if errors.Is(err, response.ErrUnavailable) && browserLacksPosition {
		return f.Send(append(sse.AppendNumberID(nil, uint64(f.next-1)), '\n'))
	}
	return err
}

// send writes the next changes. Its result says whether to read again at once, to wait for a change, or to end.
func (f *changeFeed) send(ctx context.Context) (flow.Next, error) {
	// Visible leaves out the changes that the reader may not see. page.Next is beyond those, too.
	page, err := f.changes.Visible(ctx, f.next, f.readLimit())
	if errors.Is(err, event.ErrOffsetOutOfRange) && !f.Finite {
		return flow.Wait, nil // this node has replaced its state, as in a repair, and has not caught up yet
	}
	if err != nil || len(page.Changes) == 0 {
		f.next = max(f.next, page.Next)
		return flow.Wait, err
	}
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	for i := range page.Changes {
		b, err := rawjson.Marshal(&page.Changes[i])
		if err != nil {
			return flow.End, err
		}
		if f.SSE {
			*buf = sse.AppendJSON(sse.AppendNumberID(*buf, uint64(page.Offsets[i])), b)
		} else {
			*buf = append(append(*buf, b...), '\n')
		}
	}
	if err := f.Send(*buf); err != nil {
		return flow.End, err
	}
	f.next = page.Next
	f.sent += len(page.Changes)
	switch {
	case f.limit > 0 && f.sent >= f.limit:
		return flow.End, nil
	case f.next < page.Tail:
		return flow.Again, nil
	}
	return flow.Wait, nil
}
