package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"

	"github.com/runlog/runlog/event"
)

// ThreadTail follows a thread across its runs, from a cursor: first the stored events, then new ones. Each
// event comes once, in the order of the runs. Like [Client.Tail], it reconnects by itself.
//
// A thread has no end, so the sequence ends only with an error:
//
//   - when ctx is done: the error of ctx;
//   - when the cursor is beyond the thread's end, or a restore has lost it: [event.ErrOffsetOutOfRange];
//   - when no server has answered for Config.RetryFor: [ErrUnavailable].
//
// To continue after a record, use its Cursor. Its Offset is set too. Run, Epoch and Time are not set, because
// the stream does not contain them.
func (c *threads) ThreadTail(ctx context.Context, id event.ThreadID, after event.ThreadCursor) iter.Seq2[event.ThreadRecord, error] {
	return func(yield func(event.ThreadRecord, error) bool) {
		t := &threadTail{s: c.servers, thread: id, from: after, next: after}
		f := &follower{s: c.servers, request: t.request, read: func(f *frames) (end, error) { return t.read(f, yield) }, place: func() string { return t.next.String() }}
		if err := f.follow(ctx); err != nil {
			if errors.Is(err, event.ErrOffsetOutOfRange) {
				err = unknownCursor{err}
			}
			yield(event.ThreadRecord{}, fmt.Errorf("tail thread %s at %s: %w", id, t.next, err))
		}
	}
}

// unknownCursor replaces the text of an [event.OffsetOutOfRange], which is about the offsets of a run.
type unknownCursor struct{ error }

func (unknownCursor) Error() string {
	return "the cursor is beyond the end of the thread, or a restore has lost its event"
}
func (e unknownCursor) Unwrap() error { return e.error }

// threadTail is the state of one call of ThreadTail.
type threadTail struct {
	s      *servers
	thread event.ThreadID
	from   event.ThreadCursor
	next   event.ThreadCursor // right after the last record yielded
}

func (t *threadTail) request(ctx context.Context, at uint32) (*http.Request, error) {
	r := streamCall(threadPath(t.thread, "/events"))
	if t.next != t.from {
		r.header.Set("Last-Event-ID", t.next.String())
	} else {
		r.query.Set("after", t.from.String())
	}
	return t.s.request(ctx, at, r)
}

// streamCall returns a call that requests server-sent events.
func streamCall(path string) *call {
	return &call{method: http.MethodGet, path: path, query: url.Values{}, header: http.Header{
		"Accept":          {"text/event-stream"},
		"Accept-Encoding": {"identity"},
		"Cache-Control":   {"no-cache"},
	}}
}

// read yields the records of one connection, each once. The offsets of a run have no gaps. A whole run may be
// missing, because runs can be deleted.
func (t *threadTail) read(f *frames, yield func(event.ThreadRecord, error) bool) (end, error) {
	for {
		id, raw, err := f.frame()
		switch {
		case errors.Is(err, io.EOF):
			return endLost, errors.New("the server ended the stream")
		case err != nil:
			return endLost, err
		}
		at, err := event.ParseThreadCursor(id)
		switch {
		case err != nil:
			return endLost, errFrame
		case cmp.Or(cmp.Compare(at.Ordinal, t.next.Ordinal), cmp.Compare(at.Offset, t.next.Offset)) <= 0:
			continue // it was read before, or is a notice about the queue, which repeats the cursor
		case at.Ordinal == t.next.Ordinal && at.Offset != t.next.Offset+1, at.Ordinal > t.next.Ordinal && at.Offset != 1:
			return endLost, fmt.Errorf("the server sent %s after %s", at, t.next)
		}
		t.next = at
		if !yield(event.ThreadRecord{Cursor: at, Record: event.Record{Offset: at.Offset - 1, Raw: raw}}, nil) {
			return endStopped, nil
		}
	}
}
