package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// Usage returns the tokens that a run and its children have used so far. It returns [ErrUpgradePending] if the node is
// too old for that.
func (c *Client) Usage(ctx context.Context, id event.RunID, r Read) (usage event.RunUsage, err error) {
	a, err := c.do(ctx, &call{method: http.MethodGet, path: runPath(id, "/usage"), query: r.query(), repeatable: true})
	if needsUpgrade(err) {
		err = ErrUpgradePending
	}
	if err == nil {
		err = decode(a, &usage)
	}
	if err != nil {
		return event.RunUsage{}, fmt.Errorf("usage of run %s: %w", id, err)
	}
	return usage, nil
}
