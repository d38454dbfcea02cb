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

// Tail follows a run from an offset: first the stored events, then new ones. Each event comes once and in
// order. Tail reconnects by itself, to any server, and resumes after the last event (Last-Event-ID). So the
// loop does not notice an election or the failure of a node.
//
// The sequence ends after the run's terminal event. If from is after that event, it ends at once. It ends with
// an error:
//
//   - when ctx is done: the error of ctx;
//   - when the run does not exist, or from is beyond the tail;
//   - when no server has responded for Config.RetryFor: [ErrUnavailable]. After a lost connection, it tries each server first.
//
// After an error, a new Tail can continue at the offset after the last record. The Epoch and Time of the
// records are zero, because the stream does not contain them. [Client.Events] returns them.
func (c *Client) Tail(ctx context.Context, id event.RunID, from event.Offset) iter.Seq2[event.Record, error] {
	return func(yield func(event.Record, error) bool) {
		t := &tail{s: c.servers, run: id, from: from, next: from}
		f := &follower{
			s:        c.servers,
			request:  t.request,
			read:     func(events *ssereader.Reader) (end, error) { return t.read(events, yield) },
			position: func() string { return t.next.String() },
		}
		if err := f.follow(ctx); err != nil {
			yield(event.Record{}, fmt.Errorf("tail run %s at %d: %w", id, t.next, err))
		}
	}
}

// tail is the state of one call of Tail.
type tail struct {
	s    *servers
	run  event.RunID
	from event.Offset
	next event.Offset // the offset of the next record to yield
}

// request asks for the events that were not yielded yet. After the first event, it resumes with Last-Event-ID.
func (t *tail) request(ctx context.Context, server uint32) (*http.Request, error) {
	r := streamCall(runPath(t.run, "/events"))
	if t.next > t.from {
		r.header.Set("Last-Event-ID", (t.next - 1).String())
	} else {
		r.query.Set("from", t.from.String())
	}
	return t.s.tailRequest(ctx, server, r)
}

// read yields the records of one connection, in order and each offset once. It returns why the connection has ended.
func (t *tail) read(events *ssereader.Reader, yield func(event.Record, error) bool) (end, error) {
	for {
		rec, err := events.NextRecord()
		switch {
		case errors.Is(err, io.EOF):
			return endLost, errors.New("the server ended the stream")
		case err != nil:
			return endLost, err
		case rec.Offset < t.next:
			continue
		case rec.Offset > t.next:
			return endLost, fmt.Errorf("the server sent offset %d after %d", rec.Offset, t.next)
		}
		t.next++
		if !yield(rec, nil) {
			return endStopped, nil
		}
		if e, err := event.ParseEvent(rec.Raw); err == nil && e.Header.Type.Terminal() {
			return endRun, nil
		}
	}
}
