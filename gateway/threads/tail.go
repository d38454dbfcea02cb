package threads

import (
	"context"
	"errors"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/internal/sse"
)

// This file serves GET /v1/threads/{threadId}/events: the events of all runs of a thread, as one live stream.

// beyondThread is the error for a cursor after the end of a thread, or in a part that a restore has lost.
type beyondThread struct {
	After  event.ThreadCursor
	Cursor event.ThreadCursor // the thread's end
	form   cursorForm
}

// Error names the end of the thread.
func (e *beyondThread) Error() string {
	return "cursor " + string(e.form.append(nil, e.After)) + " is beyond the end of the thread, " + string(e.form.append(nil, e.Cursor)) +
		", or a restore has lost its event"
}

// Is makes it an out-of-range error: a node that is behind may not have reached the cursor yet.
func (e *beyondThread) Is(target error) bool { return target == event.ErrOffsetOutOfRange }

// Problem returns the problem's code and fields.
func (e *beyondThread) Problem() (code string, fields any) {
	return event.CodeOffsetOutOfRange, struct {
		After  string `json:"after"`
		Cursor string `json:"cursor"`
	}{string(e.form.append(nil, e.After)), string(e.form.append(nil, e.Cursor))}
}

// feed streams a thread to one reader: the events of all runs in order, each event once, then new events
// of any run. It does not end by itself, unless it is finite.
type feed struct {
	*flow.Feed
	threads Reader
	runs    runHeads
	replica *replica.State
	cursors cursorForm
	thread  event.ThreadID
	after   event.ThreadCursor // where the next read begins
	fresh   replica.Freshness
	// whole says that the reader has sent no cursor, and so wants all that is kept. If retention purges runs before the reader
	// gets to them, they are skipped. For a reader with a cursor, such a gap is an error.
	whole bool

	readerCursor event.ThreadCursor // the last cursor that the reader has got. It lags behind the field after if runs were skipped
	cycle        uint64             // grows when the thread is deleted and forgotten, and begins again under its id
	queue        []event.RunID      // the queued runs, as they were last reported to the reader
	last         event.RunID        // only with live=false: the run of the last event that was sent
}

// runHeads is the part of a node's own state that says whether a run exists.
type runHeads interface {
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
}

// getThreadEvents is GET /v1/threads/{threadId}/events.
func (api *API) getThreadEvents(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	t := &feed{
		threads: api.Threads, runs: api.Runs, replica: api.State,
		thread: r.id, fresh: replica.FreshnessOf(r.q),
	}
	follow := r.q.Flag("live", true)
	// With ?attachmentMark=, attachments are filtered out of the events, and the reader fetches them separately.
	mark := attachment.MarkOf(r.q)
	if r.q.Has("after") {
		if t.after, err = t.cursors.parse(r.q.Text("after")); err != nil {
			r.q.Fail("after", "is "+err.Error())
		}
	}
	// A browser reconnects with its first URL, so its last event id replaces the cursor in the URL.
	if id, in, name := r.q.LastEventID(c.Request.Header); id != "" {
		if t.after, err = t.cursors.parse(id); err != nil && r.q.Err == nil {
			r.q.Err = response.Invalid(in, name, "is "+err.Error())
		}
	}
	if t.fresh.Offset != nil {
		r.q.Fail("minOffset", "needs a run; minToken works for threads")
	}
	if r.q.Err != nil {
		return r.q.Err
	}
	t.whole, t.readerCursor = t.after == event.ThreadCursor{}, t.after
	// true selects server-sent events.
	return api.Live.Serve(c, true, api.Threads.WatchThread(r.id), "thread", func(ctx context.Context, f *flow.Feed) error {
		t.Feed, f.Finite, f.Filter = f, !follow, mark.Filter()
		return t.run(ctx)
	})
}

func (t *feed) run(ctx context.Context) error {
	var first reads.ThreadRecordPage
	// Begin calls the function again while the cluster has no leader. found is false if the reader is not to be served.
	found, err := t.Begin(ctx, func() (err error) {
		first, err = t.locate(ctx)
		return err
	})
	if !found || err != nil {
		return err
	}
	if err := t.Open(); err != nil {
		return err
	}
	if err := t.checkRuns(ctx, first.Records); err != nil {
		return err
	}
	t.cycle = first.Cycle
	if _, err := t.sendPage(&first); err != nil {
		return err
	}
	// Pump calls send until the feed ends. When nothing is new, it waits for a change of the thread, or ends a finite feed.
	return t.Pump(ctx, !t.Finite, func() (flow.Next, error) { return t.send(ctx) })
}

// locate finds the cursor in the thread, or proves that it does not exist. It returns the first events.
func (t *feed) locate(ctx context.Context) (first reads.ThreadRecordPage, err error) {
	// Wait until this node's state is as fresh as the reader has asked for.
	if err := t.replica.Settle(ctx, "", t.fresh); err != nil {
		return first, err
	}
	// If the function does not find the cursor, this node may be behind. Prove then lets it catch up, and tries again.
	err = t.replica.Prove(ctx, func() error {
		end, err := t.threads.ThreadEnd(ctx, t.thread)
		if err != nil {
			return err
		}
		has, err := t.threads.ThreadHas(ctx, t.thread, t.after, end)
		if err == nil && !has {
			err = &beyondThread{t.after, end, t.cursors}
		}
		if err == nil {
			// If the next events were purged or the archive cannot give them, the error must come before the response
			// begins.
			first, err = t.threads.ThreadRecords(ctx, t.thread, t.after, flow.ChunkRecords, flow.ChunkBytes)
		}
		return err
	})
	return first, err
}

// send writes the next events.
func (t *feed) send(ctx context.Context) (flow.Next, error) {
	page, err := t.threads.ThreadRecords(ctx, t.thread, t.after, flow.ChunkRecords, flow.ChunkBytes)
	// The error of ThreadRecords is handled further down, because it does not matter if a new cycle has begun.
	if err := t.checkRuns(ctx, page.Records); err != nil {
		return flow.End, err
	}
	// The thread has got its first run, or was forgotten and has begun again. The old cursor means nothing in it, so read
	// from its start. The cursors begin at 0 again, but Go clients drop events whose cursors do not rise. So for a reader that
	// has a position, a large constant (a lap) is added to all further cursors.
	if page.Cycle > t.cycle {
		if t.after != (event.ThreadCursor{}) {
			t.cursors.laps += lap
		}
		t.cycle, t.after, t.readerCursor = page.Cycle, event.ThreadCursor{}, event.ThreadCursor{}
		return flow.Again, nil
	}
	if purged := (*event.ThreadPurged)(nil); errors.As(err, &purged) {
		if !t.whole {
			return flow.End, err // the reader gets the error when it reconnects with its cursor
		}
		t.after = purged.Next
		return flow.Again, nil
	}
	if mayBeDeleted(err) && !t.Finite {
		return flow.Wait, nil // this node has replaced its state, as in a repair, and has not caught up yet
	}
	if err != nil {
		return flow.End, err
	}
	next, err := t.sendPage(&page)
	if next == flow.Wait {
		err = t.sendQueue()
	}
	return next, err
}

// checkRuns is called after the read of a page. It matters only for a finite feed (live=false), whose normal end says that the
// reader has everything. If a run is deleted while the feed reads it, the next read passes over the rest of that run, and
// the reader would take its first part for the whole. So checkRuns returns an error if a run of this page, or the last run
// of the page before, is gone.
func (t *feed) checkRuns(ctx context.Context, records []event.ThreadRecord) (err error) {
	if !t.Finite {
		return nil
	}
	if t.last != "" {
		_, err = t.runs.RunHead(ctx, t.last)
	}
	for i := 0; i < len(records) && err == nil; i++ {
		if records[i].Run != t.last {
			t.last = records[i].Run
			_, err = t.runs.RunHead(ctx, t.last)
		}
	}
	return err
}

// queuedEventName is the name of the CUSTOM event with which the stream of a thread tells that its queue has changed.
// The event is not in the log. Its value is {"runIds": […]}, and it repeats the cursor of the event before it.
const queuedEventName = "runlog.queued"

// sendQueue tells the reader if the queue of the thread has changed. The message repeats the reader's cursor, because
// clients expect one in each message. So it comes only after an event.
func (t *feed) sendQueue() error {
	queue := t.threads.ThreadQueue(t.thread)
	if slices.Equal(queue, t.queue) || t.readerCursor.Offset == 0 || t.Finite {
		return nil
	}
	t.queue = queue
	raw := []byte(`{"type":"CUSTOM","name":"` + queuedEventName + `","value":{"runIds":[`)
	for i, id := range queue {
		if i > 0 {
			raw = append(raw, ',')
		}
		raw = response.AppendString(raw, string(id))
	}
	return t.Send(sse.AppendJSON(sse.AppendID(nil, t.cursors.append(nil, t.readerCursor)), append(raw, "]}}"...)))
}

// sendPage writes a page and moves the cursor behind it. It returns Again to read on at once, or Wait if there was nothing new.
func (t *feed) sendPage(page *reads.ThreadRecordPage) (flow.Next, error) {
	if n := len(page.Records); n > 0 {
		t.readerCursor = page.Records[n-1].Cursor
		if err := t.sendRecords(page); err != nil {
			return flow.End, err
		}
		t.Live.EventsTailed.Add(float64(n))
	}
	if page.Next == t.after {
		return flow.Wait, nil
	}
	t.after = page.Next
	return flow.Again, nil
}

// sendRecords writes the records of a page and removes them from it, because a write can take long.
func (t *feed) sendRecords(page *reads.ThreadRecordPage) error {
	records := page.Records
	page.Records = nil
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	var id [48]byte
	for i := range records {
		r := &records[i]
		cursor := t.cursors.append(id[:0], r.Cursor)
		if i == len(records)-1 && flow.IsLarge(1, r.Raw) { // a large event ends its page
			// All readers of a large event share one copy of it in memory.
			raw, free := t.Live.Share(tail.LargeName(r.Run, r.Offset), r.Raw)
			defer free()
			if i > 0 {
				if err := t.Send(*buf); err != nil {
					return err
				}
			}
			return t.SendLarge(sse.BeginJSON(sse.AppendID(nil, cursor)), raw, []byte(sse.End), sse.Flatten)
		}
		*buf = sse.AppendJSON(sse.AppendID(*buf, cursor), r.Raw)
	}
	return t.Send(*buf)
}
