package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"

	"github.com/runlog/runlog/client/internal/ssereader"
	"github.com/runlog/runlog/event"
)

// ThreadEvents is like [Client.ThreadTail], but ends after the events that the thread has at the call. It ends without an
// error only if it has yielded all of them. If a deletion removes the rest of a run or the end of the thread during the read, the
// error is [event.ErrRunDeleted].
func (c *threads) ThreadEvents(ctx context.Context, id event.ThreadID, after event.ThreadCursor) iter.Seq2[event.ThreadRecord, error] {
	return func(yield func(event.ThreadRecord, error) bool) {
		r := &threadRead{s: c.servers, thread: id, from: after, next: after, yield: yield}
		if err := r.run(ctx, c); err != nil {
			yield(event.ThreadRecord{}, fmt.Errorf("events of thread %s at %s: %w", id, r.next, explainCursor(err)))
		}
	}
}

// threadRead is the state of one call of ThreadEvents. It does not trust the end of a response, because some proxies end one
// normally when it is cut off.
type threadRead struct {
	threadTail
	yield func(event.ThreadRecord, error) bool
	end   event.ThreadCursor // of the thread at the call

	inRun   bool // the last record is no terminal event
	drained bool // the thread has no more events, although the read has not reached end
}

// run reads the thread up to its present end. If the events stop before that end, it finds out whether a deletion is the reason.
func (r *threadRead) run(ctx context.Context, c *threads) (err error) {
	if r.end, err = c.threadEnd(ctx, r.thread); err != nil {
		return err
	}
	f := &follower{s: r.s, request: r.request, read: r.read, position: func() string { return r.next.String() }}
	if err := f.follow(ctx); err != nil || !r.drained {
		return err
	}
	if r.inRun {
		// The events have stopped in the middle of a run.
		return event.ErrRunDeleted
	}
	// The end is the very beginning of a run, or of the thread. No event has such a cursor, so nothing is missing.
	if r.end.Offset == 0 {
		return nil
	}
	// The events have stopped between two runs. If the thread now has another end, a deletion has removed its last runs.
	now, err := c.threadEnd(ctx, r.thread)
	if err == nil && now != r.end {
		return event.ErrRunDeleted
	}
	return err
}

// threadEnd returns the cursor after the thread's last event. It asks for no messages.
func (c *threads) threadEnd(ctx context.Context, id event.ThreadID) (event.ThreadCursor, error) {
	t, err := c.Thread(ctx, id, ThreadQuery{Limit: 1, Messages: new(int), Linearizable: true})
	return t.Cursor, err
}

func (r *threadRead) request(ctx context.Context, at uint32) (*http.Request, error) {
	call := r.call()
	call.query.Set("live", "false")
	call.query.Set("consistency", "linearizable")
	return r.s.request(ctx, at, call)
}

// read yields the records of one connection, and returns why it has stopped: the whole read is complete (endRun), the
// connection has failed (endLost), or the caller has left its loop (endStopped).
func (r *threadRead) read(f *ssereader.Reader) (end, error) {
	from := r.next
	for {
		record, err := r.record(f)
		switch {
		case errors.Is(err, io.EOF) && r.next == from && !f.Commented():
			// This connection has brought neither an event nor a comment, so the thread really has no more events. A node
			// that shuts down sends its first events before it stops. A node that waits for a leader sends comments.
			r.drained = compareCursors(r.next, r.end) < 0
			return endRun, nil
		case err != nil:
			return endLost, err
		case r.inRun && record.Offset == 0:
			// The next run begins although the last one has had no terminal event. So the rest of that run was deleted.
			return endLost, finalError{event.ErrRunDeleted}
		case compareCursors(record.Cursor, r.end) > 0:
			// This event was appended after the call.
			return endRun, nil
		}
		e, err := event.ParseEvent(record.Raw)
		r.inRun = err != nil || !e.Header.Type.Terminal()
		if !r.yield(record, nil) {
			return endStopped, nil
		}
		if record.Cursor == r.end {
			return endRun, nil
		}
	}
}
