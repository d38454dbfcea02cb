package client

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
)

// Usage returns the tokens that a run and its children have used so far.
func (c *Client) Usage(ctx context.Context, id event.RunID, r Read) (usage event.RunUsage, err error) {
	if err := c.get(ctx, runPath(id, "/usage"), r.query(), &usage); err != nil {
		return event.RunUsage{}, fmt.Errorf("usage of run %s: %w", id, err)
	}
	return usage, nil
}
