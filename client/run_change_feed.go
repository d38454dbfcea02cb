package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"

	"github.com/runlog/runlog/client/internal/ssereader"
	"github.com/runlog/runlog/event"
)

// The change feed is one stream for the whole cluster, which says when runs change, for example when they begin or end.
// This file follows it as server-sent events.

// PlacedChange is a change with its offset in the stream of changes.
type PlacedChange struct {
	Offset event.Offset
	event.Change
}

// ChangesFrom selects the changes to read.
type ChangesFrom struct {
	Offset event.Offset // of the first change to read
	// Oldest starts with the oldest stored change. Tail starts with the next new change. Offset is ignored if
	// either is set.
	Oldest, Tail bool
	// Prefix and ThreadPrefix select runs by their own ids and by those of their threads.
	Prefix, ThreadPrefix string
	// Edits adds deletions, purges and patches: see [event.ChangeKind.IsEdit].
	Edits bool
}

// Changes follows the changes of all runs: first the stored ones (24 hours), then new ones. Each change comes
// once and in order. Like [Client.Tail], it reconnects by itself.
//
// The sequence ends with an error:
//
//   - the error of ctx, when ctx is done;
//   - [ErrUnavailable], when no server has responded for Config.RetryFor;
//   - a [*Problem] with the code changes_gone, when the requested changes are no longer stored. In this case
//     list the runs, then start at the tail. [Client.Sync] does that.
func (c *Client) Changes(ctx context.Context, from ChangesFrom) iter.Seq2[PlacedChange, error] {
	return func(yield func(PlacedChange, error) bool) {
		t := &changesTail{s: c.servers, next: from.Offset, wanted: from}
		err := t.locate(ctx)
		if err == nil {
			f := &follower{
				s:        c.servers,
				request:  t.request,
				read:     func(sse *ssereader.Reader) (end, error) { return t.read(sse, yield) },
				position: func() string { return t.next.String() },
			}
			err = f.follow(ctx)
		}
		if err != nil {
			yield(PlacedChange{}, fmt.Errorf("changes at %d: %w", t.next, err))
		}
	}
}

// ChangesTail returns the offset that the next change will get. To miss nothing, call ChangesTail first, then
// list the runs, then follow the changes from this offset.
func (c *Client) ChangesTail(ctx context.Context) (event.Offset, error) {
	t := &changesTail{s: c.servers, wanted: ChangesFrom{Tail: true}}
	err := t.locate(ctx)
	return t.next, err
}

// changesTail is the state of one call of Changes.
type changesTail struct {
	s      *servers
	next   event.Offset
	wanted ChangesFrom
}

// locate converts Oldest or Tail to an offset. So if the connection breaks before the first change, the next connection
// starts at the same offset.
func (t *changesTail) locate(ctx context.Context) error {
	from := t.wanted
	if !from.Oldest && !from.Tail {
		return nil
	}
	var page struct{ First, Tail event.Offset }
	if err := t.s.get(ctx, "/v1/changes", url.Values{"from": {"tail"}, "consistency": {"linearizable"}}, &page); err != nil {
		return err
	}
	if t.next = page.Tail; from.Oldest {
		t.next = page.First
	}
	return nil
}

// request builds the request that follows the changes from t.next on. server is the index of the server to send it to.
func (t *changesTail) request(ctx context.Context, server uint32) (*http.Request, error) {
	r := streamCall("/v1/changes")
	r.query.Set("from", t.next.String())
	setText(r.query, "prefix", t.wanted.Prefix)
	setText(r.query, "threadPrefix", t.wanted.ThreadPrefix)
	return t.s.request(ctx, server, r)
}

// read yields the changes of one connection, and returns why it has ended.
func (t *changesTail) read(sse *ssereader.Reader, yield func(PlacedChange, error) bool) (end, error) {
	for {
		rec, err := sse.NextRecord()
		switch {
		case errors.Is(err, io.EOF):
			return endLost, errors.New("the server ended the stream")
		case err != nil:
			return endLost, err
		case rec.Offset < t.next:
			continue
		}
		// The offsets can have gaps, because a caller gets only the changes of the runs that it may see.
		// t.next moves past this change only after it is decoded, so that a new connection would read it again.
		t.next = rec.Offset
		change := PlacedChange{Offset: rec.Offset}
		if err := json.Unmarshal(rec.Raw, &change.Change); err != nil {
			return endLost, ssereader.ErrFormat
		}
		t.next++
		// Skip an edit unless the caller wants edits. The kind of a change is in the field Change of the embedded event.Change.
		if (t.wanted.Edits || !change.Change.Change.IsEdit()) && !yield(change, nil) {
			return endStopped, nil
		}
	}
}
