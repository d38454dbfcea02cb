package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
)

// This file appends one batch of events to a run. It also finds out whether a rejected retry had succeeded before.

// Appended is the result of an append that was written, by this request or by an earlier attempt.
type Appended struct {
	FirstOffset event.Offset `json:"firstOffset"`
	Tail        event.Offset `json:"tail"`
	// Duplicate is true if an earlier request wrote these events. The offsets are those of that write. If they are no
	// longer known, FirstOffset is 0, and Tail is the current tail.
	Duplicate       bool   `json:"duplicate"`
	CancelRequested bool   `json:"cancelRequested"`
	ExpiresInMs     *int64 `json:"expiresInMs"` // remaining time of the lease
	Token           Token  `json:"-"`           // lets a read on any node see this write
}

// Append writes a batch to the end of its run: all events or none. It uses only the Raw field of each event and
// sends it byte for byte.
//
// With Batch.Producer or Batch.Expect set, Append retries until the outcome is known, and the events are
// written once. With neither, Append does not retry an attempt whose outcome is unknown. It returns
// [ErrOutcomeUnknown]. Cancelling ctx does not undo an append that has already been sent.
//
// While eight or more appends of a client are in progress, they share one long request (POST /v1/append). This needs less
// CPU on both sides. If the server does not know it, or a proxy on the way holds data back, each append is a request of
// its own.
func (c *Client) Append(ctx context.Context, b event.Batch) (Appended, error) {
	body := batchBody(b.Events)
	r := &call{
		method:     http.MethodPost,
		path:       runPath(b.Run, "/events"),
		batch:      &b,
		body:       body,
		repeatable: b.Producer != nil || b.Expect != nil,
		// While an append stream is open, the first attempt goes through it. Retries are always requests of their own.
		firstAttempt: func(ctx context.Context, timeout time.Duration) (*response, *failure) {
			return c.streams.attempt(ctx, &b, body, timeout)
		},
	}
	// Count this append as in progress until it returns. The count decides when the client opens an append stream.
	defer c.streams.enter()()
	resp, err := c.do(ctx, r)
	if err != nil {
		if done, ok := c.findEarlierWrite(ctx, b, err); ok {
			return done, nil
		}
		return Appended{}, fmt.Errorf("append to run %s: %w", b.Run, err)
	}
	done := resp.appended
	if done == nil {
		done = new(Appended)
		if err := decode(resp, done); err != nil {
			return Appended{}, fmt.Errorf("append to run %s: %w", b.Run, err)
		}
	}
	done.Token = Token(resp.token)
	return *done, nil
}

// setBatchHeaders sets the conditions of an append that is a request of its own.
func setBatchHeaders(h http.Header, b *event.Batch) {
	if b.Epoch != nil {
		h.Set("Run-Epoch", strconv.FormatUint(uint64(*b.Epoch), 10))
	}
	if b.Expect != nil {
		h.Set("Expected-Offset", b.Expect.String())
	}
	if p := b.Producer; p != nil {
		h.Set("Producer-Id", string(p.ID))
		h.Set("Producer-Epoch", strconv.FormatUint(p.Epoch, 10))
		h.Set("Producer-Seq", strconv.FormatUint(p.Seq, 10))
	}
}

// batchBody joins events into a JSON array. In an array an event may contain line breaks, in NDJSON it may not.
func batchBody(events []event.Event) []byte {
	n := 2
	for _, e := range events {
		n += len(e.Raw) + 1
	}
	body := append(make([]byte, 0, n), '[')
	for i, e := range events {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, e.Raw...)
	}
	return append(body, ']')
}

// findEarlierWrite detects an append that has succeeded although err is a refusal. For example, the first attempt writes the batch
// at the expected offset 5, but its response is lost. The retry is refused, because the tail is no longer 5. This function then
// reads the events from offset 5. It returns true if they have the bytes and the epoch of the batch.
func (c *Client) findEarlierWrite(ctx context.Context, b event.Batch, err error) (Appended, bool) {
	var refusal event.Refusal
	if b.Expect == nil || !errors.Is(err, ErrOutcomeUnknown) || !errors.As(err, &refusal) {
		return Appended{}, false
	}
	page, err := c.Events(ctx, b.Run, EventsQuery{From: *b.Expect, Limit: len(b.Events), Linearizable: true})
	if err != nil || len(page.Records) != len(b.Events) {
		return Appended{}, false
	}
	for i, rec := range page.Records {
		if !bytes.Equal(rec.Raw, bytes.TrimSpace(b.Events[i].Raw)) || b.Epoch != nil && rec.Epoch != *b.Epoch {
			return Appended{}, false
		}
	}
	return Appended{FirstOffset: *b.Expect, Tail: *b.Expect + event.Offset(len(b.Events)), Duplicate: true}, true
}
