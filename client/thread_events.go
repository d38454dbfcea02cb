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
		r := &threadRead{threadTail: threadTail{s: c.servers, thread: id, from: after, next: after}, yield: yield}
		if err := r.run(ctx, c); err != nil {
			yield(event.ThreadRecord{}, fmt.Errorf("events of thread %s at %s: %w", id, r.next, explainCursor(err)))
		}
	}
}

// threadRead is the state of one call of ThreadEvents. It does not trust the end of a response, because older nodes and some
// proxies end one normally when it is cut off.
type threadRead struct {
	threadTail
	yield func(event.ThreadRecord, error) bool
	end   event.ThreadCursor // of the thread at the call

	inRun   bool // the last record is no terminal event
	drained bool // the thread has no more events, although the read has not reached end
}

func (r *threadRead) run(ctx context.Context, c *threads) (err error) {
	if r.end, err = c.threadEnd(ctx, r.thread); err != nil {
		return err
	}
	f := &follower{s: r.s, request: r.request, read: r.read, position: func() string { return r.next.String() }}
	if err := f.follow(ctx); err != nil || !r.drained {
		return err
	}
	if r.inRun {
		return event.ErrRunDeleted
	}
	if r.end.Offset == 0 { // no event has this cursor
		return nil
	}
	now, err := c.threadEnd(ctx, r.thread)
	if err == nil && now != r.end {
		return event.ErrRunDeleted
	}
	return err
}

func (c *threads) threadEnd(ctx context.Context, id event.ThreadID) (event.ThreadCursor, error) {
	t, err := c.Thread(ctx, id, ThreadQuery{Limit: 1, Messages: new(int), Read: Read{Linearizable: true}})
	return t.Cursor, err
}

func (r *threadRead) request(ctx context.Context, at uint32) (*http.Request, error) {
	call := r.call()
	call.query.Set("live", "false")
	call.query.Set("consistency", "linearizable")
	return r.s.request(ctx, at, call)
}

// read yields the records of one connection.
func (r *threadRead) read(f *ssereader.Reader) (end, error) {
	from := r.next
	for {
		record, err := r.record(f)
		switch {
		case errors.Is(err, io.EOF) && r.next == from && !f.Commented():
			// The empty response is really the end. A node sends its first events before it checks whether it must stop.
			// The exception is a node that waits for a leader, and that one sends comments.
			r.drained = compareCursors(r.next, r.end) < 0
			return endRun, nil
		case err != nil:
			return endLost, err
		case r.inRun && record.Offset == 0:
			return endLost, finalError{event.ErrRunDeleted}
		case compareCursors(record.Cursor, r.end) > 0:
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
