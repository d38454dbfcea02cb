package tail

import (
	"context"
	"errors"
	"net/http"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/internal/sse"
	"github.com/runlog/runlog/projection"
)

// tail streams a run to one reader. The reader gets every event after its cursor, once and in order: first the
// stored events, then new ones as they arrive. A tail is only woken when there is something new, and then
// reads from its own offset. So nothing is queued for it, and it holds at most one part of the run in memory. While it
// waits at the end of the run, a [fanOut] can write to its reader: that sends each new event to all tails that wait there.
//
// A tail ends after the terminal event, after the last stored event if it does not follow the run (Finite), between two events
// when the gateway drains, when the reader needs longer than FlushTimeout for a write, or when the reader disconnects.
// It never skips an event: a disconnected reader continues from its cursor. A tail that does not follow aborts its response
// unless it has sent everything.
//
// The cursor is sel.from, the offset of the next event to send. The field Tail of a page or a run is something else: the offset
// after the run's last event.
//
// A client can also "join" a run (?join=snapshot). Instead of the old events, it then gets a snapshot of the conversation, and
// after that the new events, converted to fit the snapshot. A scope says which runs' messages the snapshot has.
type tail struct {
	flow.Feed
	api              *API
	sel              selection
	frame            framer
	joinScope        *event.Scope       // the client joins: it first gets a snapshot of this scope. nil: it gets the events
	rejoinScope      *event.Scope       // the client got a snapshot of this scope in an earlier request, and now reconnects
	known            []string           // ids of the messages that a joining client already has
	converter        *projection.Joined // converts events so that they fit the client's snapshot; nil without a snapshot
	scope            event.Scope        // that of joinScope or rejoinScope; connect.go sets it with converter
	buffer           *sharedBuffer      // what this tail shares with the run's other tails; nil: nothing
	awaitsFirstEvent bool               // set by [API.Connect]: the snapshot is delayed until the run has an event

	sent int // the number of events that were sent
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
	// Begin calls locate, and can repeat it while there is no leader. found is false if it gives up, with or without an error.
	var page event.Page
	found, err := t.Begin(ctx, func() (err error) {
		page, err = t.locate(ctx)
		return err
	})
	if !found || err != nil {
		return err
	}
	// The run has ended, and the reader has all of it. Begin can have opened the response while it waited for a leader.
	if t.SSE && page.Ended && t.sel.from >= page.Tail {
		if !t.Opened {
			t.Opened = true
			t.C.Writer.WriteHeader(http.StatusNoContent) // tells an EventSource to stop
		}
		return nil
	}
	if err := t.start(ctx, &page); err != nil {
		return err
	}
	if t.C.Request.Method == http.MethodHead {
		return nil // a HEAD request has no body to wait for
	}
	return t.sendEvents(ctx)
}

// sendEvents writes the body of the response. At first, this goroutine reads and writes by itself. When it waits at the end of the
// run together with other tails, and its connection allows direct writes, the run's fan-out takes over, in receive.
func (t *tail) sendEvents(ctx context.Context) error {
	defer t.leaveBuffer()
	var direct *flow.Direct
	// Pump calls the function until it returns End. After Again it does so at once, and after Wait when the run has changed.
	err := t.Pump(ctx, !t.Finite, func() (flow.Next, error) {
		next, err := t.step(ctx)
		if next == flow.Wait && !t.Finite && t.buffer != nil && t.buffer.shared() {
			if direct = t.Direct(); direct != nil {
				return flow.End, err // this ends only Pump: the response continues in receive
			}
		}
		return next, err
	})
	if err != nil || direct == nil {
		return err
	}
	return t.receive(ctx, direct)
}

// step sends the next part of the run.
func (t *tail) step(ctx context.Context) (flow.Next, error) {
	page, err := t.sendNextPart(ctx)
	switch {
	case err != nil || t.over(&page):
		return flow.End, err
	case t.sel.from < page.Tail:
		return flow.Again, nil
	}
	t.joinBuffer()
	return flow.Wait, nil
}

// receive lets the run's fan-out write to the reader. The tail only does what the fan-out cannot do.
func (t *tail) receive(ctx context.Context, direct *flow.Direct) error {
	// r decides who writes to the reader: this tail after r.resume, and the fan-out after an r.pause at the end of the run.
	// Both calls pass the cursor on.
	r := t.buffer.fanOut.add(t, direct)
	defer r.Close()
	// From here on, the fan-out wakes this tail, and only if the tail has something to do.
	t.Watch.Close()
	t.Watch = r
	f := flow.Follower{Live: t.Live, Watch: r}
	return f.Follow(ctx, func() (flow.Next, error) {
		var err error
		if t.sel.from, err = r.resume(); err != nil {
			return flow.End, err
		}
		next, err := t.step(ctx)
		r.pause(t.sel.from, next == flow.Wait)
		return next, err
	})
}

// joinBuffer lets a tail that has reached the end of the run share the next events with the other tails there.
func (t *tail) joinBuffer() {
	// A tail with converted events or with a limit sends other bytes than the rest, so it cannot share them.
	if t.buffer == nil && t.converter == nil && t.sel.limit == 0 {
		t.buffer = t.api.buffers.join(t.sel.run, &t.frame)
	}
}

func (t *tail) leaveBuffer() {
	if t.buffer != nil {
		t.api.buffers.leave(t.buffer)
	}
}

// start begins the response, with a snapshot if the request asks for one.
func (t *tail) start(ctx context.Context, located *event.Page) error {
	if t.rejoinScope != nil {
		if err := t.rejoin(ctx); err != nil {
			return err
		}
	}
	if t.joinScope == nil {
		if located.Ended && t.sel.from < located.Tail && t.C.Request.Method != http.MethodHead {
			// The events may be in the archive. The response begins when their first part is read. Otherwise a reader
			// would get 200 and no event each time that it reconnects, and never the reason.
			return nil
		}
		return t.Open()
	}
	// Under [API.Connect], a snapshot needs the run's first event, so wait for it.
	if err := t.awaitFirst(ctx); err != nil {
		return err
	}
	// The prelude has the events of the snapshot.
	prelude, free, err := t.prelude(ctx)
	if err != nil {
		return err
	}
	defer free()
	if err := t.Open(); err != nil || len(prelude) == 0 {
		return err
	}
	return t.Send(prelude)
}

// over reports whether everything that was requested has been sent.
func (t *tail) over(p *event.Page) bool {
	if t.sel.limit > 0 && t.sent >= t.sel.limit {
		return true
	}
	return t.sel.from >= p.Tail && (p.Ended || t.Finite)
}

// sendNextPart reads the next part of the run and writes it. The part is small if other tails with slow readers hold
// much memory.
func (t *tail) sendNextPart(ctx context.Context) (event.Page, error) {
	if t.buffer != nil && t.buffer.shared() {
		if page, done, err := t.sendShared(ctx); done {
			return page, err
		}
	}
	most := flow.ChunkRecords
	if t.sel.limit > 0 {
		most = min(most, t.sel.limit-t.sent)
	}
	// Piece reserves memory for this read, and says how many bytes it may have.
	bytes, free := t.Live.Piece(flow.ChunkBytes)
	defer free()
	page, err := t.api.Reader.Records(ctx, t.sel.run, t.sel.from, most, bytes)
	if errors.Is(err, event.ErrOffsetOutOfRange) && !t.Finite {
		return event.Page{}, t.Open() // this node has replaced its state, as in a repair, and has not caught up yet
	}
	if err != nil || len(page.Records) == 0 {
		return page, err
	}
	if err := t.Open(); err != nil {
		return page, err
	}
	n := len(page.Records)
	if err := t.sendRecords(ctx, &page); err != nil {
		return page, err
	}
	t.sel.from += event.Offset(n)
	t.sent += n
	t.Live.EventsTailed.Add(float64(n))
	return page, nil
}

// sendShared writes the run's newest events, which were read and encoded once for all its tails. It returns false
// if this tail must read by itself, because it is the only one or has other events to send.
func (t *tail) sendShared(ctx context.Context) (page event.Page, done bool, err error) {
	// s has the encoded events from the cursor on. It is nil after an error, and if this tail must read by itself.
	s, err := t.buffer.upTo(ctx, t.api.Reader, t.Watch.Version(), t.sel.from)
	if s == nil {
		return page, err != nil, err
	}
	page = event.Page{Tail: s.tail, Ended: s.ended}
	n := s.end() - t.sel.from
	if n == 0 {
		return page, true, nil
	}
	if err := t.Send(s.after(t.sel.from)); err != nil {
		return page, true, err
	}
	t.sel.from += n
	t.sent += int(n)
	t.Live.EventsTailed.Add(float64(n))
	return page, true, nil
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

// locate checks that the run and the cursor exist. Settle first waits until this node is as fresh as the request demands. If
// the run or the offset is missing then, Prove lets the node catch up and reads again, so that "not found" is certain.
func (t *tail) locate(ctx context.Context) (page event.Page, err error) {
	if err := t.api.State.Settle(ctx, t.sel.run, t.sel.fresh); err != nil {
		return page, err
	}
	err = t.api.State.Prove(ctx, func() error {
		// Read one event at the cursor. This checks the cursor, and the page also has the run's tail and whether the
		// run has ended.
		page, err = t.api.Reader.Records(ctx, t.sel.run, t.sel.from, 1, 1)
		return t.pastEnd(ctx, &page, err)
	})
	return page, err
}

// pastEnd turns a cursor after the end of an ended run into an empty page. There is nothing to wait for; a
// server-sent event stream then gets 204.
func (t *tail) pastEnd(ctx context.Context, page *event.Page, err error) error {
	if !t.SSE || !errors.Is(err, event.ErrOffsetOutOfRange) {
		return err
	}
	run, runErr := t.api.Reader.RunHead(ctx, t.sel.run)
	if runErr != nil || !run.Ended {
		return err
	}
	*page = event.Page{Tail: run.Tail, Ended: true}
	return nil
}
