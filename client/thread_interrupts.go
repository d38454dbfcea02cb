package client

import (
	"context"
	"fmt"
	"iter"
	"strconv"

	"github.com/runlog/runlog/event"
)

// Interrupts lists the interrupts of all threads, the newest first. The zero query selects those that wait for a decision.
// It requests the next page when the loop needs it. The sequence ends after the last interrupt or with an error.
func (c *threads) Interrupts(ctx context.Context, q event.InterruptQuery) iter.Seq2[event.ListedInterrupt, error] {
	return c.InterruptsWith(ctx, q, Read{})
}

// InterruptsWith is like [Client.Interrupts], but each page is as fresh as r requires.
func (c *threads) InterruptsWith(ctx context.Context, q event.InterruptQuery, r Read) iter.Seq2[event.ListedInterrupt, error] {
	return func(yield func(event.ListedInterrupt, error) bool) {
		v := r.query()
		setText(v, "status", string(q.Status))
		setText(v, "prefix", q.Prefix)
		setText(v, "threadId", string(q.ThreadID))
		setText(v, "agent", string(q.Agent))
		setText(v, "cursor", q.Cursor)
		if q.Outcomes {
			v.Set("outcomes", "true")
		}
		if q.Limit > 0 {
			v.Set("limit", strconv.Itoa(q.Limit))
		}
		for {
			var page event.InterruptPage
			if err := c.scan(ctx, "/v1/interrupts", v, &page); err != nil {
				yield(event.ListedInterrupt{}, fmt.Errorf("list interrupts: %w", err))
				return
			}
			for _, i := range page.Interrupts {
				if !yield(i, nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			v.Set("cursor", page.NextCursor)
		}
	}
}
