package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// Nobody waits for a deferred child, so a host knows the records of its step in advance. This file stores both with one write.

// ChildrenRefused is the refusal of [Handle.AppendWithChildren] if a child was not created. It is an [event.ErrInvalidEvent].
type ChildrenRefused struct {
	// Calls has the state of each call. That of a refused one has an Error, and the other children exist.
	Calls []event.Call
}

// Error says that a child is missing.
func (*ChildrenRefused) Error() string { return "a deferred child was not created" }

// Code returns [event.CodeInvalidEvent].
func (*ChildrenRefused) Code() string { return event.CodeInvalidEvent }

// Is matches [event.ErrInvalidEvent].
func (*ChildrenRefused) Is(target error) bool { return target == event.ErrInvalidEvent }

// AppendWithChildren is like [Handle.Append] for step records. It first creates deferred children, each one once, and writes the
// records only if all of them exist. The last child and the records are one write: both are stored, or neither.
func (h *Handle) AppendWithChildren(ctx context.Context, children []NewCall, records ...event.Event) (Appended, error) {
	return h.append(ctx, children, records)
}

// appendWithChildren sends such a write. If a proxy rejects it for good, the guard finds out whether it is stored.
func (g *proxyGuard) appendWithChildren(ctx context.Context, c *Client, w write) (done Appended, err error) {
	calls, err := rawjson.Marshal(w.children)
	if err != nil {
		return Appended{}, err
	}
	body := slices.Concat([]byte(`{"calls":`), calls, []byte(`,"events":`), batchBody(w.Events), []byte("}"))
	err = g.send(c.servers, guardedWrite{
		body: func() []byte { return body },
		send: func() (err error) { done, err = postWithChildren(ctx, c, w.Batch, body); return err },
		lookUp: func(rejection error, outcomeUnknown bool) (err error) {
			done, err = lookUpAppend(ctx, c, w.Batch, rejection, outcomeUnknown)
			// An earlier attempt can create all children but the last one without the records.
			if outcomeUnknown && len(w.children) > 1 && errors.Is(err, event.ErrTooLarge) {
				return unknownCallOutcome(rejection)
			}
			return err
		},
	})
	return done, err
}

func postWithChildren(ctx context.Context, c *Client, b event.Batch, body []byte) (Appended, error) {
	var got struct {
		Appended
		Calls []event.Call
	}
	resp, err := c.do(ctx, &call{method: http.MethodPost, path: runPath(b.Run, "/calls"), batch: &b, body: body, repeatable: true})
	if err == nil {
		err = decode(resp, &got)
	}
	if err == nil && got.Tail == 0 {
		err = &ChildrenRefused{Calls: got.Calls}
	}
	if err != nil {
		return Appended{}, fmt.Errorf("create children of run %s: %w", b.Run, err)
	}
	got.Token = Token(resp.header.Get(tokenHeader))
	return got.Appended, nil
}
