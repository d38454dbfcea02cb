package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/runlog/runlog/event"
)

// The calls about the erasure of deleted content. [Client] embeds operator, so these are methods of Client.

// Erasure reports where copies of deleted content can still exist. It covers what was deleted up to a log index. 0 means
// everything that was deleted before the call.
func (c *operator) Erasure(ctx context.Context, index uint64) (event.Erasure, error) {
	return c.erasure(ctx, http.MethodGet, index)
}

// StartErasure is [Client.Erasure], and also makes the nodes and the archive erase that content now. The archive loses the
// backup of all earlier states. StartErasure does not wait for the work. Repeat it with the response's Index, until all
// locations are done.
func (c *operator) StartErasure(ctx context.Context, index uint64) (event.Erasure, error) {
	return c.erasure(ctx, http.MethodPost, index)
}

func (c *operator) erasure(ctx context.Context, method string, index uint64) (event.Erasure, error) {
	query := url.Values{}
	if index > 0 {
		query.Set("index", strconv.FormatUint(index, 10))
	}
	var e event.Erasure
	a, err := c.do(ctx, &call{method: method, path: "/v1/cluster/erasure", query: query, repeatable: true})
	if err == nil {
		err = decode(a, &e)
	}
	if err != nil {
		return event.Erasure{}, fmt.Errorf("erasure: %w", err)
	}
	return e, nil
}
