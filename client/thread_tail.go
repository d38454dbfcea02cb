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

	"github.com/runlog/runlog/client/internal/ssereader"
	"github.com/runlog/runlog/event"
)

// ThreadTail follows a thread across its runs, from a cursor: first the stored events, then new ones. Each
// event comes once, in the order of the runs. Like [Client.Tail], it reconnects by itself.
//
// A thread has no end, so the sequence ends only with an error:
//
//   - when ctx is done: the error of ctx;
//   - when the cursor is beyond the thread's end, or a restore has lost it: [event.ErrOffsetOutOfRange];
//   - when no server has responded for Config.RetryFor: [ErrUnavailable].
//
// To continue after a record, use its Cursor. Its Offset is set too. Run, Epoch and Time are not set, because
// the stream does not contain them.
func (c *threads) ThreadTail(ctx context.Context, id event.ThreadID, after event.ThreadCursor) iter.Seq2[event.ThreadRecord, error] {
	return func(yield func(event.ThreadRecord, error) bool) {
		t := &threadTail{s: c.servers, thread: id, from: after, next: after}
		f := &follower{
			s:        c.servers,
			request:  t.request,
			read:     func(r *ssereader.Reader) (end, error) { return t.read(r, yield) },
			position: func() string { return t.next.String() },
		}
		if err := f.follow(ctx); err != nil {
			yield(event.ThreadRecord{}, fmt.Errorf("tail thread %s at %s: %w", id, t.next, explainCursor(err)))
		}
	}
}

// explainCursor gives an error about a bad cursor a text that is about threads.
func explainCursor(err error) error {
	if errors.Is(err, event.ErrOffsetOutOfRange) {
		return unknownCursor{err}
	}
	return err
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
	return t.s.tailRequest(ctx, at, t.call())
}

// call returns the call for the events that have not been read yet. After the first event, it resumes with Last-Event-ID, as a
// browser does.
func (t *threadTail) call() *call {
	r := streamCall(threadPath(t.thread, "/events"))
	if t.next != t.from {
		r.header.Set("Last-Event-ID", t.next.String())
	} else {
		r.query.Set("after", t.from.String())
	}
	return r
}

// streamCall returns a call that requests server-sent events.
func streamCall(path string) *call {
	return &call{method: http.MethodGet, path: path, query: url.Values{}, header: http.Header{
		"Accept":          {"text/event-stream"},
		"Accept-Encoding": {"identity"},
		"Cache-Control":   {"no-cache"},
	}}
}

// read yields the records of one connection.
func (t *threadTail) read(f *ssereader.Reader, yield func(event.ThreadRecord, error) bool) (end, error) {
	for {
		record, err := t.record(f)
		switch {
		case errors.Is(err, io.EOF):
			return endLost, errors.New("the server ended the stream")
		case err != nil:
			return endLost, err
		case !yield(record, nil):
			return endStopped, nil
		}
	}
}

// record returns the next record of a connection that has not been read before. A cursor has the number of a run in its
// thread (Ordinal), and the number of that run's events that were read (Offset). So the event at offset 0 has a cursor with
// the Offset 1.
func (t *threadTail) record(f *ssereader.Reader) (event.ThreadRecord, error) {
	for {
		id, raw, err := f.Next()
		if err != nil {
			return event.ThreadRecord{}, err
		}
		at, err := event.ParseThreadCursor(id)
		switch {
		case err != nil:
			return event.ThreadRecord{}, ssereader.ErrFormat
		case compareCursors(at, t.next) <= 0:
			continue // it was read before, or is a notice about the queue, which repeats the cursor
		case at.Ordinal == t.next.Ordinal && at.Offset != t.next.Offset+1, at.Ordinal > t.next.Ordinal && at.Offset != 1:
			// Events are missing: the same run must go on with its next event, and a later run must begin with its first.
			// Only whole runs may be missing, because runs can be deleted.
			return event.ThreadRecord{}, fmt.Errorf("the server sent %s after %s", at, t.next)
		}
		t.next = at
		return event.ThreadRecord{Cursor: at, Offset: at.Offset - 1, Raw: raw}, nil
	}
}

func compareCursors(a, b event.ThreadCursor) int {
	return cmp.Or(cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Offset, b.Offset))
}
